// Checks that a node invents no incarnations, and that it accepts a newer first-hand record from an active member. Each
// check costs one search in the member list, so it can run after every step.

internal import UnumCore

/// The rules about what one process thinks of the others.
struct IncarnationRules {
  private let cluster: UInt64
  private let tombstoneLifetime: Duration

  init(_ settings: Settings = Settings()) {
    cluster = Hash.of(settings.clusterIdentity)
    tombstoneLifetime = settings.tombstoneLifetime
  }

  func check(_ step: Step, _ node: Node, _ incarnations: IncarnationLedger, _ findings: inout ViolationCollector) {
    checkFirstHandRecord(step, node, &findings)
    checkListedIncarnations(step, node, incarnations, &findings)
  }

  /// Checks the incarnations of all members after a datagram; in large clusters, a few at each step.
  private func checkListedIncarnations(
    _ step: Step, _ node: Node, _ incarnations: IncarnationLedger, _ findings: inout ViolationCollector
  ) {
    guard case .received = step.event else { return }
    let count = node.memberCount
    var start = 0
    if count > IncarnationRules.checkedPerStep {
      // The time serves as a random offset.
      start = Int(truncatingIfNeeded: step.time.microseconds) % count
    }
    let end = min(count, start + IncarnationRules.checkedPerStep)
    for index in start..<end {
      let record = node.claim(at: index)
      guard record.incarnation > incarnations.highest(of: record.address) else { continue }
      guard record.address != node.identity.address else { continue }
      findings.broken(.incarnationsAreOwn, "holds \(record.address) at \(record.incarnation), which nobody ever said")
    }
  }

  /// How many members one step checks. Most trials have at most eight members, and checking eight costs a tenth of a
  /// step.
  private static let checkedPerStep = 8

  /// The node's record of a datagram's sender, if the record is active and the datagram has a newer incarnation.
  /// Only the header is read, so that nearly all datagrams cost nothing.
  static func outdatedSenderRecord(for event: Event, in node: Node) -> RecordSnapshot? {
    guard case .received(let bytes, _) = event, let datagram = DatagramPreview(bytes) else { return nil }
    guard let sender = datagram.sender, let record = node.claim(about: sender) else { return nil }
    let isActive = record.state < .dead
    guard isActive, datagram.incarnation > record.incarnation else { return nil }
    guard node.recognizes(datagram.cookie, of: sender) else { return nil }
    return record
  }

  /// Checks that the node lists an active member as alive after getting a newer first-hand record with a valid cookie.
  private func checkFirstHandRecord(_ step: Step, _ node: Node, _ findings: inout ViolationCollector) {
    guard let before = step.previousSenderRecord, before.address != node.identity.address else { return }
    guard case .received(let bytes, _) = step.event else { return }
    guard let message = try? Wire.decode(bytes, cluster: cluster), !step.mayRefuse(message) else { return }
    guard let record = message.rumours.first(where: { $0.address == before.address }) else { return }
    guard record.state == .alive, record.incarnation == message.sender.incarnation else { return }
    let after = node.claim(about: before.address)
    // A node that slept past the tombstone lifetime forgets everybody, and treats the sender as an unverified peer.
    if after == nil, stalledPastTombstoneLifetime(step) { return }
    if let after {
      let wasAdopted = after.incarnation == record.incarnation && after.state == .alive
      let wasSuperseded = after.incarnation > record.incarnation
      if wasAdopted || wasSuperseded { return }
    }
    let afterDescription = after.map { "\($0)" } ?? "unknown"
    findings.broken(
      .firstHandClaimCounts, "\(before.address) said \(record.incarnation), but is held \(afterDescription)")
  }

  /// Whether the node noticed a stall that was longer than the tombstone lifetime.
  private func stalledPastTombstoneLifetime(_ step: Step) -> Bool {
    step.effects.contains { effect in
      if case .report(.stalled(let stall)) = effect { stall > tombstoneLifetime } else { false }
    }
  }
}
