// Compares what a node shows about the others' copies, the three classes of `/members`, with what they really held.
//
// The process whose incarnation is shown must have held the stamp that is shown. If that is not less than ours, the
// member is current for good, because stamps of a process only grow. A member that is behind held less when it sent the
// last thing that we heard; it may have ours by now. An unheard member may hold anything.
//
// After every step we check the member that the step was about, and one more in turn. That costs two searches.

internal import UnumCore

/// The rules of what one process shows of the others' copies.
struct CopyRules {
  private let cluster: UInt64
  /// Whether the process advertises another's address. Its claims about itself then do not count.
  private let isImpostor: Bool
  /// The process's number in `StampHistory`, and its incarnation.
  private let life: Int
  private var incarnation: UInt64 = 0
  private var changed = Instant(microseconds: 0)
  /// When a datagram last came from each address.
  private var heard: [Address: Instant] = [:]
  /// When the process last noticed a stall, in which its own time may have stood still.
  private var stalled = Instant(microseconds: 0)
  private var turn = 0

  init(_ settings: Settings = Settings(), life: Int = 0, isImpostor: Bool = false) {
    cluster = Hash.of(settings.clusterIdentity)
    self.life = life
    self.isImpostor = isImpostor
  }

  /// Records the incarnation of a process that has just started or raised it.
  mutating func trackIncarnation(of node: Node, _ lives: inout StampHistory) {
    guard !isImpostor, let own = node.claim(about: node.identity.address), own.incarnation != incarnation else {
      return
    }
    incarnation = own.incarnation
    lives.addIncarnation(own.address, own.incarnation, life)
  }

  /// Records what this step changed, and checks what the node shows then.
  mutating func check(_ step: Step, _ node: Node, _ lives: inout StampHistory, _ findings: inout ViolationCollector) {
    trackIncarnation(of: node, &lives)
    for effect in step.effects { if case .publish(let stamp) = effect { trackHeldStamp(stamp, at: step.time, &lives) } }
    for case .report(.stalled) in step.effects { stalled = step.time }
    trackHeldStamp(step.stamp, at: step.time, &lives)
    turn = (turn + 1) % max(node.memberCount, 1)
    // The source address does not matter: a member may be behind a port mapping.
    if case .received(let bytes, _) = step.event, let sender = DatagramPreview(bytes)?.sender,
      Host.slot(of: sender) != nil
    {
      heard[sender] = step.time
      // A datagram from a sender that is not listed changes nothing that the node shows.
      guard let shown = node.copy(of: sender) else { return }
      checkCopy(shown, step, node, lives, &findings)
      checkHeard(shown, bytes, step, node, &findings)
    }
    checkCopy(node.copy(at: turn), step, node, lives, &findings)
  }

  private mutating func trackHeldStamp(_ stamp: Stamp, at time: Instant, _ lives: inout StampHistory) {
    if lives.holds(life, stamp) { changed = time }
  }

  private func checkCopy(
    _ shown: PeerCopySnapshot, _ step: Step, _ node: Node, _ lives: StampHistory, _ findings: inout ViolationCollector
  ) {
    guard shown.address != node.identity.address else { return }
    // An incarnation that a liar invented belongs to no process.
    if let copy = shown.stamp, lives.held(shown.address, shown.incarnation, copy) == false {
      findings.broken(
        .copiesAreShownTruly, "shows \(shown.address), at \(shown.incarnation), with \(copy), which it never held")
    }
    checkClass(shown, holding: step.stamp, &findings)
  }

  /// Checks everything in the node's status.
  func check(_ view: StatusSnapshot, _ findings: inout ViolationCollector) {
    for member in view.members where !member.isSelf {
      let shown = PeerCopySnapshot(
        address: member.address, incarnation: member.incarnation, stamp: member.stamp, convergence: member.convergence)
      checkClass(shown, holding: view.stamp, &findings)
    }
  }

  private func checkClass(_ shown: PeerCopySnapshot, holding stamp: Stamp, _ findings: inout ViolationCollector) {
    guard let what = misplaced(shown, holding: stamp) else { return }
    findings.broken(.copiesAreShownTruly, "shows \(shown.address) \(what)")
  }

  /// Why a member is in the wrong class; nil when it is in the right one.
  private func misplaced(_ shown: PeerCopySnapshot, holding stamp: Stamp) -> String? {
    guard let copy = shown.stamp else {
      return shown.convergence == nil || shown.convergence == .unheard ? nil : "with no stamp and in a class"
    }
    switch shown.convergence {
    case .current: return copy >= stamp ? nil : "as current with \(copy), and holds \(stamp)"
    case .behind:
      if copy >= stamp { return "as behind with \(copy), and holds \(stamp)" }
      let heard = heard[shown.address] ?? Instant(microseconds: 0)
      return heard >= changed ? nil : "as behind, and did not hear it since"
    case .unheard: return copy < stamp ? nil : "as unheard with \(copy), and holds \(stamp)"
    case nil: return nil
    }
  }

  /// Checks that a member is not shown as unheard after a datagram with its cookie has just arrived.
  private func checkHeard(
    _ shown: PeerCopySnapshot, _ bytes: [UInt8], _ step: Step, _ node: Node, _ findings: inout ViolationCollector
  ) {
    guard shown.convergence == .unheard, shown.stamp != nil,
      // Two microseconds of true time may be just one on a slow clock.
      step.time - max(changed, stalled) > .microseconds(2),
      let message = try? Wire.decode(bytes, cluster: cluster),
      message.sender.incarnation == shown.incarnation, node.recognizes(message.sender.cookie, of: shown.address)
    else { return }
    findings.broken(.copiesAreShownTruly, "shows \(shown.address) as unheard, although it hears it")
  }
}
