// The status of the voters, for queries and for the log.

/// The voters, as this voter has measured them, or as a voter has told this node.
package struct ConsensusStatus: Equatable, Sendable {
  /// The voters and their states, sorted by name.
  package var voters: [VoterStatus]
  /// The voters' names that more than one active member has.
  package var duplicated: [String]
  /// The proposer's name; nil without a quorum. When a proposer stops, this stays nil until the next write.
  package var proposer: String?
  /// Why this node's operations would fail now; nil if it sees no reason.
  package var problem: ConsensusProblem?
  /// The counter of the highest ballot that this voter has seen: it rises when the proposer changes.
  package var ballot: UInt64
  /// The last round that this voter knows to be decided.
  package var round: UInt64
  /// The outcomes of the operations of this node's own clients.
  package var outcomes: OutcomeCounts

  /// A member's role. An inactive member with the proposer's name is an earlier process, and not the proposer.
  func role(of member: Member) -> Member.Role {
    guard voters.contains(where: { $0.name == member.name }) else { return .follower }
    // A ballot identifies only a seat, so we cannot tell which of two members with the same name is the proposer.
    guard !duplicated.contains(member.name) else { return .voter }
    let isProposer = member.name == proposer && member.isActive
    return isProposer ? .proposer : .voter
  }
}

/// How many consensus operations have ended with each kind of result.
package struct OutcomeCounts: Equatable, Sendable {
  package private(set) var done: UInt64 = 0
  package private(set) var conditionFailed: UInt64 = 0
  package private(set) var overflow: UInt64 = 0
  package private(set) var timerRunning: UInt64 = 0
  package private(set) var notApplied: UInt64 = 0
  package private(set) var unknown: UInt64 = 0

  package init() {}

  mutating func count(_ outcome: RequestResult) {
    switch outcome {
    case .done: done += 1
    case .conditionFailed: conditionFailed += 1
    case .overflow: overflow += 1
    case .timerRunning: timerRunning += 1
    case .notApplied: notApplied += 1
    case .unknown: unknown += 1
    // These results never come from the voters.
    case .copied, .notAgreed, .otherCluster, .aboveCeiling, .noVoters, .noSize, .overloaded, .notReady, .notStored:
      break
    }
  }
}

/// A change among the voters, for the log.
package enum ConsensusReport: Equatable, Sendable {
  /// This voter has learnt that its disk holds its seat.
  case seated
  /// This voter proposes from now on, in the ballot with this counter.
  case proposing(ballot: UInt64)
}
