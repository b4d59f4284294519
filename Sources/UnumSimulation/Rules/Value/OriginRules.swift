// Checks that no value enters a cluster in which it does not belong.
//
// The rules remember under which identity each stamp was made, and which stamps were written alone. They do not trust
// what datagrams and posts say about that, so a value cannot get in by way of a node that drops its provenance.

internal import UnumCore

/// The rules about where stamps come from, for all hosts.
struct OriginRules {
  /// The identities under which each stamp was made, with zero for none. Outsiders may bring one stamp to several.
  private var identities: [Stamp: Set<UInt32>] = [:]
  /// The stamps that a node has sent to anybody.
  private var sent: Set<Stamp> = []
  /// Saves most steps a look into that set.
  private var lastSent = Stamp.initial
  /// The stamps that a disk has marked, and those of them that had not left their node without the mark before.
  private(set) var marked: Set<Stamp> = []
  private var writtenAlone: Set<Stamp> = []

  mutating func recordMark(of stamp: Stamp) {
    let stamps = [stamp, stamp.end ?? stamp]
    marked.formUnion(stamps)
    if sent.isDisjoint(with: stamps) { writtenAlone.formUnion(stamps) }
  }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    let identity = step.provenance.identity
    let previous = step.previousProvenance.identity
    if previous != identity, previous != 0, step.previouslyShown.generation > 0 {
      findings.broken(.valuesStayApart, "holds a value, and changes its identity")
    }
    let stamp = step.shownStamp
    guard stamp.generation > 0 else { return }
    if stamp != lastSent, step.effects.contains(where: \.carriesStamp) {
      lastSent = stamp
      sent.insert(stamp)
    }
    if stamp != step.previouslyShown { checkOrigin(of: stamp, step, &findings) }
  }

  private mutating func checkOrigin(of stamp: Stamp, _ step: Step, _ findings: inout ViolationCollector) {
    let identity = step.provenance.identity
    guard step.isFromMember(stamp) else {
      for made in [stamp, stamp.end ?? stamp] { identities[made, default: []].insert(identity) }
      return
    }
    if let origins = identities[stamp], origins.isDisjoint(with: [0, identity]) {
      findings.broken(.valuesStayApart, "takes \(stamp), which was written under another identity")
    }
    let replacesWrite = step.previouslyShown.generation > 0 && step.previouslyShown.end != stamp
    if replacesWrite, writtenAlone.contains(stamp) {
      findings.broken(.loneValueStaysOut, "gives up \(step.previouslyShown) for \(stamp), which was written alone")
    }
  }
}

extension Effect {
  fileprivate var carriesStamp: Bool {
    switch self {
    case .send, .notify: true
    default: false
    }
  }
}
