// Gossip over HTTP: every two seconds a node posts its stamp to `/notify` on two active members and on the extra peers.
// It is the only protocol that the Go tutorial understands, and the fallback if datagrams get lost, which no node can
// rule out. One of the two is the monitored member whose turn it is, because these posts keep its connection open (see
// `ConnectionMonitor`); the other is random.
//
// If a firewall blocks datagrams, all members behind it are soon dead, and then the fallback matters most. So now and
// then we also post to a dead member, and raise an alarm if it answers.

struct NotifyTicker: Equatable, Sendable {
  private(set) var deadline: Instant
  private var isStopped = false
  private var rounds = 0
  /// The first dead member that answered a notify, how often dead members have answered since, and when that expires.
  private var deadAnswerer: Address?
  private var answersFromDeadMembers = 0
  private var answersExpire = Instant(microseconds: 0)
  /// The first member whose datagrams arrive with other keys than ours, and when that expires.
  private var unreadable: IncompatiblePeer?
  private var unreadableExpires = Instant(microseconds: 0)

  init(at first: Instant) { deadline = first }

  /// Posts the stamp if it is time. `monitored` is the monitored member whose turn it is, if there is one.
  mutating func advance(
    _ stamp: Stamp, _ lineage: Lineage, monitored: Address?, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    guard deadline <= context.time else { return }
    deadline = context.time + context.settings.notifyInterval
    guard !isStopped else { return }
    rounds += 1
    func canPost(to member: MemberEntry) -> Bool { member.address != context.ourselves && member.mayBeDialled }
    var peers: [Address] = []
    if let monitored, let index = context.members.index(of: monitored), context.members[index].isActive,
      canPost(to: context.members[index])
    {
      peers.append(monitored)
    }
    peers += context.members.random(max(0, context.settings.notifyFanout - peers.count), using: &generator) {
      canPost(to: $0) && !peers.contains($0.address)
    }
    if context.members.tombstones > 0,
      peers.count < context.settings.notifyFanout || rounds % NotifyTicker.deadEvery == 0
    {
      // Among many dead members, chance may not return to the one that answers before its alarm ends.
      let due = answersExpire - context.time < NotifyTicker.memory / 2 ? answeringDeadMember(context)?.address : nil
      peers += NotifyTicker.randomDead(in: context.members, using: &generator) {
        canPost(to: $0) && $0.address == due ?? $0.address
      }
    }
    post(stamp, lineage, to: peers, context, into: &outbox)
    for peer in context.settings.notifyPeers.indices { outbox.emit(.notify(.peer(peer), stamp, lineage)) }
  }

  /// A random dead member that qualifies; none if that one has restarted with another UDP port and is active there.
  private static func randomDead(
    in members: Membership, using generator: inout Generator, where qualifies: (MemberEntry) -> Bool
  ) -> [Address] {
    let all = 0..<members.count
    let dead = all.filter { members[$0].state == .dead && qualifies(members[$0]) }
    guard !dead.isEmpty else { return [] }
    let member = members[generator.pick(dead)]
    return all.contains { members[$0].isActive && members[$0].http == member.http } ? [] : [member.address]
  }

  /// If there are enough active members to post to, a dead one gets a notify in one of this many rounds. A write then
  /// crosses a firewall between two groups of three nodes in some three seconds. Each post to a machine that is gone
  /// costs a connection that times out.
  private static let deadEvery = 4

  func post(_ stamp: Stamp, _ lineage: Lineage, to members: [Address], _ context: Context, into outbox: inout Outbox) {
    for member in members {
      guard let index = context.members.index(of: member) else { continue }
      outbox.emit(.notify(.member(member, http: context.members[index].http), stamp, lineage))
    }
  }

  /// A dead member that answers notifies. One answer is not enough: it may come from a process that has just restarted.
  func blockedMember(_ context: Context) -> HealthSnapshot.BlockedMember? {
    guard answersFromDeadMembers > 1, let member = answeringDeadMember(context) else { return nil }
    return HealthSnapshot.BlockedMember(name: member.name, address: member.address, unreadable: unreadablePeer(context))
  }

  private func answeringDeadMember(_ context: Context) -> Record? {
    guard context.time < answersExpire, let deadAnswerer, let record = context.record(of: deadAnswerer) else {
      return nil
    }
    return record.state == .dead ? record : nil
  }

  private func unreadablePeer(_ context: Context) -> IncompatiblePeer? {
    guard context.time < unreadableExpires, let unreadable else { return nil }
    return context.record(of: unreadable.node)?.state == .dead ? unreadable : nil
  }

  /// Records an answered notify.
  mutating func delivered(to address: Address, _ context: Context) {
    guard let index = context.members.index(of: address), context.members[index].state == .dead else { return }
    if answeringDeadMember(context) == nil {
      deadAnswerer = address
      answersFromDeadMembers = 0
    }
    answersFromDeadMembers += 1
    if address == deadAnswerer { answersExpire = context.time + NotifyTicker.memory }
  }

  /// Records a datagram that we could not read. If it is a member's, then the keys keep us apart, and no firewall.
  mutating func dropped(_ reason: DropReason, from source: Address, _ context: Context) {
    guard reason == .encrypted || reason == .unencrypted, context.members.index(of: source) != nil else { return }
    if unreadablePeer(context)?.node ?? source == source {
      unreadable = IncompatiblePeer(reason == .encrypted ? .otherKey : .noKey, source)
    }
    unreadableExpires = context.time + NotifyTicker.memory
  }

  /// Forgets what we knew of a member that is active again, so that it does not count at the member's next death.
  mutating func memberReturned(_ context: Context) {
    deadAnswerer = answeringDeadMember(context)?.address
    unreadable = unreadablePeer(context)
  }

  /// How long an answer or an unreadable datagram counts: three posts to dead members. With less the alarm would flap,
  /// and with more it would long outlast a member that was stopped.
  private static let memory: Duration = .seconds(30)

  /// Stops posting, because we are leaving.
  mutating func stop() { isStopped = true }
}
