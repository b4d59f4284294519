// Checks that no value enters a cluster in which it does not belong.
//
// The rules remember under which identity each stamp was made, and which stamps were written alone. They do not trust
// what datagrams and posts say about that, so a value cannot get in by way of a node that drops its provenance.

internal import UnumCore

/// The rules about where stamps come from, for all hosts.
struct OriginRules {
  /// The identities under which each stamp was made, with zero for none. Outsiders may bring one stamp to several.
  private var identities: [Stamp: Set<UInt32>] = [:]
  /// The stamps that a node has taken from a member.
  private var shared: Set<Stamp> = []
  private var writtenAlone: Set<Stamp> = []

  /// Records that a disk has marked this stamp, unless the stamp has spread without the mark before.
  mutating func recordWrittenAlone(_ stamp: Stamp) {
    guard !shared.contains(stamp) else { return }
    writtenAlone.formUnion([stamp, stamp.end ?? stamp])
  }

  func isWrittenAlone(_ stamp: Stamp) -> Bool { writtenAlone.contains(stamp) }

  mutating func check(_ step: Step, _ findings: inout ViolationCollector) {
    let identity = step.provenance.identity
    let previous = step.previousProvenance.identity
    if previous != identity, previous != 0, step.previouslyShown.generation > 0 {
      findings.broken(.valuesStayApart, "holds a value, and changes its identity")
    }
    let stamp = step.shownStamp
    guard stamp != step.previouslyShown, stamp.generation > 0 else { return }
    guard step.isFromMember(stamp) else {
      for made in [stamp, stamp.end ?? stamp] { identities[made, default: []].insert(identity) }
      return
    }
    shared.insert(stamp)
    if let origins = identities[stamp], origins.isDisjoint(with: [0, identity]) {
      findings.broken(.valuesStayApart, "takes \(stamp), which was written under another identity")
    }
    let replacesWrite = step.previouslyShown.generation > 0 && step.previouslyShown.end != stamp
    if replacesWrite, isWrittenAlone(stamp) {
      findings.broken(.loneValueStaysOut, "gives up \(step.previouslyShown) for \(stamp), which was written alone")
    }
  }
}
