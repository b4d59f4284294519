// Checks that a node lists no member at an incarnation that nobody gave it, and accepts an active member's newer record
// about itself. Each check costs one search in the member list, so it can run after every step.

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
    checkOwnRecord(step, node, &findings)
    checkHeld(step, node, incarnations, &findings)
  }

  /// Checks the incarnations of all members after a datagram; in large clusters, a few at each step.
  private func checkHeld(
    _ step: Step, _ node: Node, _ incarnations: IncarnationLedger, _ findings: inout ViolationCollector
  ) {
    guard case .received = step.event else { return }
    let count = node.memberCount
    let first = count <= IncarnationRules.checkedPerStep ? 0 : Int(truncatingIfNeeded: step.time.microseconds) % count
    for index in first..<min(count, first + IncarnationRules.checkedPerStep) {
      let held = node.claim(at: index)
      guard held.incarnation > incarnations.highest(of: held.address), held.address != node.identity.address else {
        continue
      }
      findings.broken(.incarnationsAreOwn, "holds \(held.address) at \(held.incarnation), which nobody ever said")
    }
  }

  /// How many members one step checks. Most trials have no more, and checking eight costs a tenth of a step.
  private static let checkedPerStep = 8

  /// The node's record of a datagram's sender before the step, if the sender is active and has a newer incarnation.
  /// Only the header is read, so that nearly all datagrams cost nothing.
  static func claimInQuestion(_ event: Event, _ node: Node) -> RecordSnapshot? {
    guard case .received(let bytes, _) = event, let datagram = DatagramPreview(bytes), let sender = datagram.sender,
      let held = node.claim(about: sender), held.state < .dead, datagram.incarnation > held.incarnation,
      node.recognizes(datagram.cookie, of: sender)
    else { return nil }
    return held
  }

  /// Checks that the node lists an active member as alive after getting its own newer record with a valid cookie.
  private func checkOwnRecord(_ step: Step, _ node: Node, _ findings: inout ViolationCollector) {
    guard let before = step.heldBefore, before.address != node.identity.address,
      case .received(let bytes, _) = step.event, let message = try? Wire.decode(bytes, cluster: cluster),
      let record = message.rumours.first(where: { $0.address == before.address }), record.state == .alive,
      record.incarnation == message.sender.incarnation
    else { return }
    let after = node.claim(about: before.address)
    // A node that slept past the tombstone lifetime forgets everybody, and treats the sender as an unverified peer.
    if after == nil, slept(step) { return }
    if let after, after.incarnation > record.incarnation { return }
    if let after, after.incarnation == record.incarnation, after.state == .alive { return }
    findings.broken(
      .ownWordCounts, "\(before.address) said \(record.incarnation), but is held \(after.map { "\($0)" } ?? "unknown")")
  }

  /// Whether the node noticed that it had not run for longer than it remembers the dead.
  private func slept(_ step: Step) -> Bool {
    step.effects.contains { effect in
      if case .report(.stalled(let stall)) = effect { stall > tombstoneLifetime } else { false }
    }
  }
}
