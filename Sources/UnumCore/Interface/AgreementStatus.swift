// What a node says about the voters, when it is asked and when something changes.

/// The voters, as one node sees them.
package struct AgreementStatus: Equatable, Sendable {
  /// Their names, sorted.
  package var voters: [String]
  /// Those that no active member has.
  package var missing: [String]
  /// Those that several active members have.
  package var duplicated: [String]
  /// Who proposes, or did last. Only voters know.
  package var proposer: String?
  /// Why this node's operations would fail now; nil if it sees no reason.
  package var problem: AgreementProblem?
  /// The counter of the highest term that this voter has seen: it rises when the proposer changes.
  package var term: UInt64
  /// The last round that this voter knows to be decided.
  package var round: UInt64
  /// What came of the operations of this node's own clients.
  package var outcomes: OutcomeCounts
}

/// How many operations had each `AgreedOutcome`.
package struct OutcomeCounts: Equatable, Sendable {
  package private(set) var done: UInt64 = 0
  package private(set) var conditionFailed: UInt64 = 0
  package private(set) var overflow: UInt64 = 0
  package private(set) var notApplied: UInt64 = 0
  package private(set) var unknown: UInt64 = 0

  package init() {}

  mutating func count(_ outcome: AgreedOutcome) {
    switch outcome {
    case .done: done += 1
    case .conditionFailed: conditionFailed += 1
    case .overflow: overflow += 1
    case .notApplied: notApplied += 1
    case .unknown: unknown += 1
    }
  }
}

/// News of the voters, for the log.
package enum AgreementReport: Equatable, Sendable {
  /// This voter has learnt that its disk holds the seat of its name.
  case seated
  /// This voter proposes from now on, in the term with this counter.
  case proposing(term: UInt64)
  /// Operations have been failing at this node for some seconds. No active member has the names in `missing`.
  case failing(AgreementProblem, missing: [String])
  /// That is over.
  case recovered
  /// For some seconds, the active members at these addresses have had one voter's name.
  case duplicateName(String, [Address])
  /// Members gossip a stamp that is ahead of what the voters hold: all voters lost their disks and began anew before they
  /// heard of it, or a member lies. Reported once.
  case strayStamp(Stamp, agreed: Stamp)
}
