// Compares what a node shows about the others' copies (the classes current, behind and unheard of `/members`) with what
// they really held.
//
// If a node shows a member with a stamp, the process with that member's incarnation must have held the stamp. The
// member is current if that stamp is at least the node's own; it cannot fall back, because a process's stamps only
// grow. A member is behind if its last datagram had a lower stamp, though it may have caught up since. An unheard
// member may hold anything.
//
// To keep steps cheap, each checks only two members: the datagram's sender, and one more in round-robin order.

internal import UnumCore

/// The rules of what one process shows of the others' copies.
struct CopyRules {
  private let cluster: UInt64
  /// Whether the process advertises another's address. Its claims about itself then do not count.
  private let isImpostor: Bool
  /// The process's number in `StampHistory`, and its incarnation.
  private let process: Int
  private var incarnation: UInt64 = 0
  /// When the process's stamp last changed.
  private var stampChangedAt = Instant(microseconds: 0)
  /// When a datagram last came from each address.
  private var lastContacts: [Address: Instant] = [:]
  /// When the process last noticed a stall, in which its own time may have stood still.
  private var lastStall = Instant(microseconds: 0)
  /// The index of the member that was last checked in turn.
  private var roundRobinIndex = 0

  init(_ settings: Settings = Settings(), process: Int = 0, isImpostor: Bool = false) {
    cluster = Hash.of(settings.clusterIdentity)
    self.process = process
    self.isImpostor = isImpostor
  }

  /// Records the incarnation of a process that has just started or raised it.
  mutating func trackIncarnation(of node: Node, _ history: inout StampHistory) {
    guard !isImpostor, let localRecord = node.claim(about: node.identity.address) else { return }
    guard localRecord.incarnation != incarnation else { return }
    incarnation = localRecord.incarnation
    history.addIncarnation(localRecord.address, localRecord.incarnation, process)
  }

  /// Records what this step changed, and checks what the node shows then.
  mutating func check(_ step: Step, _ node: Node, _ history: inout StampHistory, _ findings: inout ViolationCollector) {
    trackIncarnation(of: node, &history)
    for case .publish(let stamp) in step.effects { trackHeldStamp(stamp, at: step.time, &history) }
    for case .report(.stalled) in step.effects { lastStall = step.time }
    trackHeldStamp(step.shownStamp, at: step.time, &history)
    roundRobinIndex = (roundRobinIndex + 1) % max(node.memberCount, 1)
    // Identify the sender by the header, because a port mapping may have changed the source address.
    if case .received(let bytes, _) = step.event, let sender = DatagramPreview(bytes)?.sender,
      Host.slot(of: sender) != nil
    {
      lastContacts[sender] = step.time
      // A datagram from a sender that is not listed changes nothing that the node shows.
      guard let shown = node.copy(of: sender) else { return }
      checkCopy(shown, step, node, history, &findings)
      checkHeard(shown, bytes, step, node, &findings)
    }
    checkCopy(node.copy(at: roundRobinIndex), step, node, history, &findings)
  }

  private mutating func trackHeldStamp(_ stamp: Stamp, at time: Instant, _ history: inout StampHistory) {
    let isNew = history.recordStamp(stamp, of: process)
    if isNew { stampChangedAt = time }
  }

  private func checkCopy(
    _ shown: PeerCopySnapshot, _ step: Step, _ node: Node, _ history: StampHistory, _ findings: inout ViolationCollector
  ) {
    guard shown.address != node.identity.address else { return }
    if let copy = shown.stamp, history.certainlyNeverHeld(copy, by: shown.address, at: shown.incarnation) {
      findings.broken(
        .copiesAreShownTruly, "shows \(shown.address), at \(shown.incarnation), with \(copy), which it never held")
    }
    checkClass(shown, localStamp: step.shownStamp, &findings)
  }

  /// Checks everything in the node's status.
  func check(_ view: StatusSnapshot, _ findings: inout ViolationCollector) {
    for member in view.members where !member.isSelf {
      let shown = PeerCopySnapshot(
        address: member.address, incarnation: member.incarnation, stamp: member.stamp, convergence: member.convergence)
      checkClass(shown, localStamp: view.stamp, &findings)
    }
  }

  private func checkClass(_ shown: PeerCopySnapshot, localStamp: Stamp, _ findings: inout ViolationCollector) {
    guard let mistake = misclassification(shown, localStamp: localStamp) else { return }
    findings.broken(.copiesAreShownTruly, "shows \(shown.address) \(mistake)")
  }

  /// Why a member is in the wrong class; nil when it is in the right one.
  private func misclassification(_ shown: PeerCopySnapshot, localStamp: Stamp) -> String? {
    guard let copy = shown.stamp else {
      if shown.convergence == nil || shown.convergence == .unheard { return nil }
      return "with no stamp and in a class"
    }
    let isUpToDate = copy >= localStamp
    switch shown.convergence {
    case .current:
      if !isUpToDate { return "as current with \(copy), and holds \(localStamp)" }
    case .behind:
      if isUpToDate { return "as behind with \(copy), and holds \(localStamp)" }
      let lastContact = lastContacts[shown.address] ?? Instant(microseconds: 0)
      if lastContact < stampChangedAt { return "as behind, and did not hear it since" }
    case .unheard:
      if isUpToDate { return "as unheard with \(copy), and holds \(localStamp)" }
    case nil: break
    }
    return nil
  }

  /// Checks that a member is not shown as unheard after a datagram with its cookie has just arrived.
  private func checkHeard(
    _ shown: PeerCopySnapshot, _ bytes: [UInt8], _ step: Step, _ node: Node, _ findings: inout ViolationCollector
  ) {
    guard shown.convergence == .unheard, shown.stamp != nil else { return }
    // The node must see the datagram as later than its last stall or change of stamp. On a slow clock, two microseconds
    // of true time may be just one, so we require more than two.
    guard step.time - max(stampChangedAt, lastStall) > .microseconds(2) else { return }
    guard let message = try? Wire.decode(bytes, cluster: cluster), !step.mayRefuse(message) else { return }
    let sender = message.sender
    guard sender.incarnation == shown.incarnation, node.recognizes(sender.cookie, of: shown.address) else { return }
    findings.broken(.copiesAreShownTruly, "shows \(shown.address) as unheard, although it hears it")
  }
}
