// Finds out whether all members have come over to our side after concurrent writes.
//
// A member answers the roll call with any datagram that carries our present stamp, or one that led to it since the roll
// call began. So a roll call also ends in a stream of writes, unless a member always lags further behind than a lineage
// reaches. It sends nothing, because probes reach every member in the end: within a few seconds in a cluster of five,
// and half a minute in one of fifty.
//
// Rejected: pinging all members (a burst from each writer, just when the cluster is busiest), and a time in each member
// (eight bytes that most nodes never need).

/// The members that have shown our stamp since a certain time. It runs only while writes are contested.
struct RollCall: Equatable, Sendable {
  /// When we next count the members that are present.
  private(set) var deadline = Instant.distantFuture
  private var began: Instant?
  /// The stamp that we held when the roll call began.
  private var floor = Stamp.initial
  /// How many other members were active then.
  private var others = 0
  /// The members that have answered, in address order.
  private var present: [Address] = []

  /// A write is contested. The first roll call begins when its answers would count.
  mutating func start(at now: Instant) { deadline = min(deadline, now + Losses.grace) }

  /// No write is contested any more.
  mutating func stop() { self = RollCall() }

  /// A member's own datagram came, and we have merged its stamp.
  mutating func heard(_ message: Message, holding held: Write) {
    guard began != nil, message.stamp >= floor, message.stamp == held.stamp || held.isOnTop(of: message.stamp) else {
      return
    }
    // Until a member's disk has caught up with the roll call, a rival write of its own may still wait there.
    guard message.sender.durability != .storing || (message.sender.storedGeneration ?? 0) > floor.generation else {
      return
    }
    let (index, isPresent) = place(of: message.sender.address)
    if !isPresent { present.insert(message.sender.address, at: index) }
  }

  /// Counts the members that are present, and begins the next roll call if none is missing.
  /// - Parameter missesMembers: whether a lost member may still come back, even if it is no longer listed.
  mutating func advance(holding stamp: Stamp, missesMembers: Bool, _ context: Context) -> Losses.Evidence {
    deadline = context.time + Losses.grace
    let timeout = RollCall.longestHeal + context.settings.period * (RollCall.periodsPerMember * context.others)
    // While members arrive, a partition is healing, and the next one may bring a rival write. So we start over.
    if context.others > others { began = nil }
    let isComplete =
      !missesMembers
      && (0..<context.members.count).allSatisfy { $0 == context.ownIndex || isAccountedFor(context.members[$0]) }
    let evidence = Losses.Evidence(agreedSince: isComplete ? began : nil, expiry: context.time - timeout)
    if isComplete || began.map({ $0 < evidence.expiry }) ?? true {
      (began, floor, others, present) = (context.time, stamp, context.others, [])
    }
    return evidence
  }

  private func isAccountedFor(_ member: MemberEntry) -> Bool {
    switch member.state {
    case .alive, .suspect: place(of: member.address).isPresent
    // Even a member that was declared dead before the write may know of it: it may still hear us, or a client may have
    // carried the write there.
    case .dead: false
    // A member that leaves still stores its last write, which nobody may have seen.
    case .left: member.durability != .storing
    }
  }

  private func place(of address: Address) -> (Int, isPresent: Bool) {
    let index = Search.first(below: present.count) { present[$0] >= address }
    return (index, index < present.count && present[index] == address)
  }

  /// When a partition ends, the other side's stamp arrives first, and its last member is back within this time. With
  /// less, such losses would count as unknown; with more, a member that never returns would keep writes contested for
  /// longer.
  private static let longestHeal: Duration = .seconds(60)
  /// Every other probe walks through the members in order, and a write may have to wait for two roll calls.
  private static let periodsPerMember = 4
}
