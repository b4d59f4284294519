// Who accuses whom: an accusation names its accuser, and nobody may accuse in another's name. Each further accuser
// shortens a suspicion, so a wrong name would shorten it without any evidence.
//
// To see an accusation we must decode the datagram, which costs ten times as much as reading its header. So we decode
// only datagrams of a process that suspects somebody. The only other accusations are deaths, which we learn from the
// process's reports. If a process accuses without a suspicion, we notice when another process passes the accusation on.
// Refutations need no such rule, because `incarnationsAreOwn` finds a forged one.

internal import UnumCore

/// A claim that a member has failed, which its accuser has really sent, or which the adversary forged with the
/// accuser's cookie.
struct Accusation: Hashable {
  var accuser: Address
  var accused: Address
  var incarnation: UInt64
}

/// The rules about the accusations that one process sends.
struct AccusationRules {
  private let cluster: UInt64
  private var suspects: Set<Address> = []
  /// How many probes have failed since the last datagram arrived. Two or more mean that nothing arrived for a whole
  /// probe.
  private var failuresInSilence = 0
  /// The node's count of failed probes after the last step.
  private var failedProbes: UInt64 = 0

  init(_ settings: Settings = Settings()) { cluster = Hash.of(settings.clusterIdentity) }

  mutating func check(
    _ step: Step, _ node: Node, _ accusations: inout Set<Accusation>, _ findings: inout ViolationCollector
  ) {
    if case .received = step.event { failuresInSilence = 0 }
    // Decide this before counting the step's own failed probe, because the step may have sent its datagrams first.
    let isIsolated = failuresInSilence > 1
    let hadSuspects = !suspects.isEmpty
    let hasNewSuspect = recordMemberChanges(in: step, node, &accusations)
    guard hadSuspects || hasNewSuspect else { return }
    for case .send(let bytes, _) in step.effects {
      guard let message = try? Wire.decode(bytes, cluster: cluster) else { continue }
      for record in message.rumours {
        guard let accuser = record.accuser else { continue }
        if isIsolated { findings.broken(.deafAccuseNobody, "accuses \(record.address), and hears nobody") }
        checkAccusation(record, by: accuser, node.identity.address, &accusations, &findings)
      }
    }
  }

  /// Records the suspects, failed probes and accusations that a step reports. Returns whether a suspicion began.
  private mutating func recordMemberChanges(in step: Step, _ node: Node, _ accusations: inout Set<Accusation>) -> Bool {
    // The reason `probeFailed` is also reported when a corroborated member fails its verification, which is not a
    // probe. So we ask the node's counter whether a probe has really failed.
    var hasUncountedFailure = node.counters.failedProbes > failedProbes
    failedProbes = node.counters.failedProbes
    var hasNewSuspect = false
    let localAddress = node.identity.address
    for case .report(.memberChanged(_, let address, _, let newStatus, let reason)) in step.effects {
      if newStatus == .suspect {
        suspects.insert(address)
        hasNewSuspect = true
      } else {
        suspects.remove(address)
      }
      if reason == .probeFailed, hasUncountedFailure {
        failuresInSilence += 1
        hasUncountedFailure = false
      }
      switch reason {
      case .probeFailed, .suspicionExpired, .connectionLost, .portRefused:
        if let record = node.claim(about: address) {
          accusations.insert(Accusation(accuser: localAddress, accused: address, incarnation: record.incarnation))
        }
      case .localNode, .joined, .reported, .presumed, .refuted, .announced: break
      }
    }
    return hasNewSuspect
  }

  private func checkAccusation(
    _ record: Record, by accuser: Address, _ localAddress: Address, _ accusations: inout Set<Accusation>,
    _ findings: inout ViolationCollector
  ) {
    // A process may always name itself as the accuser. It does so without a report when its probe of an already suspect
    // member fails.
    let accusation = Accusation(accuser: accuser, accused: record.address, incarnation: record.incarnation)
    if accuser == localAddress { accusations.insert(accusation) }
    guard !accusations.contains(accusation) else { return }
    findings.broken(
      .accusationsAreOwn, "says that \(accuser) accuses \(record.address) at \(record.incarnation), which it never did")
  }
}
