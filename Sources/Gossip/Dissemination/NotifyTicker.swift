// The original program's ticker: every two seconds a node posts its stamp over HTTP to two active members and to the
// extra peers. It is the safety net if datagrams get lost, and all that the original program understands. One of the
// two is the watched member whose turn it is, because these posts keep its connection open (see `Sentinels`); the other
// is random. Rejected: skipping it while datagrams get through (no node can know that they do).

/// When to post the stamp, and to whom.
struct NotifyTicker: Equatable, Sendable {
  private(set) var deadline: Instant
  private var refusedPorts = RefusedPorts()
  private var isStopped = false

  init(at first: Instant) { deadline = first }

  /// Posts the stamp if it is time.
  /// - Parameter watched: the member whose turn it is, if we watch any.
  mutating func advance(
    _ stamp: Stamp, _ lineage: Lineage, watched: Address?, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    guard deadline <= context.time else { return }
    deadline = context.time + context.settings.notifyInterval
    let refused = refusedPorts
    func canPost(to member: Member) -> Bool {
      member.isActive && member.address != context.ourselves && member.httpPort != 0
        && !refused.isResting(member.address, incarnation: member.incarnation, at: context.time)
    }
    var peers: [Address] = []
    if let watched, let index = context.members.index(of: watched), canPost(to: context.members[index]) {
      peers.append(watched)
    }
    peers += context.members.random(max(0, context.settings.notifyFanout - peers.count), using: &generator) {
      canPost(to: $0) && !peers.contains($0.address)
    }
    post(stamp, lineage, to: peers, context, into: &outbox)
    guard mayPost(stamp, context) else { return }
    for peer in context.settings.notifyPeers.indices { outbox.emit(.notify(.peer(peer), stamp, lineage)) }
  }

  /// Posts the stamp to these members now.
  func post(_ stamp: Stamp, _ lineage: Lineage, to members: [Address], _ context: Context, into outbox: inout Outbox) {
    guard mayPost(stamp, context) else { return }
    for member in members {
      guard let index = context.members.index(of: member) else { continue }
      let http = member.with(port: context.members[index].httpPort)
      outbox.emit(.notify(.member(member, http: http), stamp, lineage))
    }
  }

  /// Others would refuse a stamp above their ceiling for strangers: such a stamp spreads by datagrams alone.
  private func mayPost(_ stamp: Stamp, _ context: Context) -> Bool {
    !isStopped && stamp.generation <= context.ceiling.forStrangers
  }

  /// A member's HTTP port refused our connection.
  /// - Returns: whether this is news, and so a sign that the member may be gone.
  mutating func refused(by address: Address, _ context: Context) -> Bool {
    guard let index = context.members.index(of: address) else { return false }
    return refusedPorts.refused(address, incarnation: context.members[index].incarnation, at: context.time)
  }

  /// A member accepted a notify.
  mutating func delivered(to address: Address) { refusedPorts.tookNotify(address) }

  /// Stops posting, because we are leaving.
  mutating func stop() { isStopped = true }
}
