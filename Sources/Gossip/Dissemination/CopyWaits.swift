// Clients that wait until other members hold their writes.
//
// Stamps only grow: a member that sent one holds it or a greater one for as long as its process lives. So one look at
// what members sent last answers all waiting clients. Members that are behind get a ping. It carries our stamp, as
// every datagram does, and its answer carries theirs: one round for all clients that wait at the same time. A new write
// starts a round as soon as the rate limit allows, without waiting for answers to the last one. So a client that writes
// one value after another hardly waits.
//
// This is not agreement: a greater stamp may still win, and the receipt says so. And it trusts members: one that lies
// about itself counts as a copy. Rejected: acknowledged pushes, which would double the packets of every write for the
// few writes that somebody waits for.

/// The clients that wait.
struct CopyWaits: Equatable, Sendable {
  struct Wait: Equatable, Sendable {
    var request: RequestID
    var stamp: Stamp
    var goal: CopyGoal
    var since: Instant
    var until: Instant
  }

  private var list: [Wait] = []
  /// What members have on their disks; only while somebody waits.
  private var disks = Disks()
  /// When the first wait times out.
  private var firstEnd = Instant.distantFuture
  /// When to check whether somebody has waited long enough: at once after news of a copy.
  private var lookAt = Instant.distantFuture
  /// When the next round of pings is due.
  private var roundAt = Instant(microseconds: 0)
  /// When the rate limit allows the next round.
  private var allowedAt = Instant(microseconds: 0)
  /// The stamp that the last round asked for, and how many rounds have asked for it.
  private var asked = Stamp.initial
  private var rounds = 0
  /// Whether a round for this stamp was brought forward, for disks that will be done in a moment.
  private var isEarly = false
  private var budget = TokenBucket(
    perSecond: CopyWaits.pingRate, burst: CopyWaits.pingBurst, at: Instant(microseconds: 0))

  var isEmpty: Bool { list.isEmpty }
  var deadline: Instant { list.isEmpty ? .distantFuture : min(firstEnd, lookAt, roundAt) }

  /// A client wants to know when enough members hold this stamp.
  /// - Returns: whether there was room.
  mutating func add(
    _ request: RequestID, for stamp: Stamp, _ goal: CopyGoal, within time: Duration, at now: Instant, limit: Int
  ) -> Bool {
    guard list.count < limit else { return false }
    list.append(Wait(request: request, stamp: stamp, goal: goal, since: now, until: now + time))
    firstEnd = min(firstEnd, now + time)
    lookAt = now
    if stamp != asked { roundAt = min(roundAt, allowedAt) }
    return true
  }

  /// Ends this client's wait: it gets its answer now, if it is still there.
  mutating func end(_ request: RequestID, at now: Instant) {
    guard let index = list.firstIndex(where: { $0.request == request }) else { return }
    list[index].until = now
    firstEnd = now
  }

  /// A member answered a ping of ours.
  mutating func answered(at now: Instant) { budget.giveBack(at: now) }

  /// A member's own datagram says what it holds.
  mutating func heard(_ message: Message, at now: Instant) {
    guard !list.isEmpty else { return }
    lookAt = now
    switch message.sender.durability {
    case .inMemory: break
    case .stored: disks.keep(message.stamp, of: message.sender)
    case .storing:
      // The disk may have another value of that generation.
      if let generation = message.sender.storedGeneration {
        disks.keep(Stamp(generation: generation, value: .min), of: message.sender)
      }
      let early = max(now + CopyWaits.usualSync, allowedAt)
      if !isEarly, roundAt > early { (roundAt, isEarly) = (early, true) }
    }
  }

  /// Answers the clients that have waited long enough; for the others, pings the members that are behind.
  ///
  /// - Parameters:
  ///   - onOwnDisk: what our own disk has; nil without one.
  ///   - unlisted: how many nodes there may be that are not in the member list.
  ///   - isSuperseded: whether this write of ours was lost; nil when nobody knows.
  mutating func advance(
    _ context: Context, onOwnDisk: Stamp?, unlisted: Int, isSuperseded: (Stamp) -> Bool?,
    using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let now = context.time
    lookAt = .distantFuture
    let copies = Copies(context, disks, onOwnDisk: onOwnDisk, unlisted: unlisted)
    list.removeAll { wait in
      let (held, needed) = (copies.holding(wait.stamp), copies.needed(for: wait.goal))
      guard held >= needed || wait.until <= now else { return false }
      let receipt = Receipt(
        stamp: wait.stamp, copies: held, onDisk: copies.onDisk(wait.stamp), needed: needed, members: copies.members,
        behind: copies.behind(wait, context), waited: now - wait.since, isSuperseded: isSuperseded(wait.stamp))
      outbox.emit(.answer(wait.request, .copied(receipt)))
      return true
    }
    firstEnd = list.map(\.until).min() ?? .distantFuture
    guard let wanted = list.map(\.stamp).max() else { return disks = Disks() }
    if roundAt <= now { ask(copies, wanted, context, using: &generator, into: &outbox) }
  }

  /// Pings members that are behind.
  private mutating func ask(
    _ copies: Copies, _ wanted: Stamp, _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    let ourselves = context.ourselves
    let targets = context.members.random(CopyWaits.perRound, using: &generator) {
      // Suspects are pinged anyway, and must not use up the pings that others need.
      $0.state == .alive && $0.isReached && $0.address != ourselves && !copies.hasCopy($0, wanted)
    }
    for target in targets where budget.take(at: context.time) { outbox.ask(.ping(target: target), target, for: .copy) }
    // The wanted stamp may be smaller than the last one, if that one was given up (`Register.giveUp`).
    if wanted != asked { (asked, rounds, isEarly) = (wanted, 0, false) }
    rounds += 1
    let quickRounds = CopyWaits.quickRounds + context.members.activeCount / CopyWaits.perRound
    let interval = rounds < quickRounds ? CopyWaits.interval : CopyWaits.longInterval
    // We need not ask again for an answer that is still on its way.
    let answered = context.time + max(interval, .microseconds(context.members.roundTrip.bound))
    allowedAt = context.time + CopyWaits.spacing * max(targets.count, CopyWaits.leastPings)
    roundAt = max(answered, allowedAt)
  }

  /// The time between two rounds of pings for the same stamp. With less, busy members would get a second ping before
  /// they could answer the first.
  private static let interval: Duration = .milliseconds(8)
  /// A member that has no copy after this many rounds has a slow disk, or a broken one. At 20 % packet loss, one member
  /// in twenty thousand misses that many rounds. In a large cluster, a round asks only some members.
  private static let quickRounds = 10
  private static let longInterval: Duration = .milliseconds(100)
  /// For each ping of a round, the next round waits this long: 1 ms in a cluster of five, 12 ms in one of fifty. So a
  /// node sends at most four thousand pings a second, which, with their answers, cost it a tenth of a core.
  private static let spacing: Duration = .microseconds(250)
  /// Smaller rounds count as this many pings, because the write's own push may have to wait for a millisecond, and goes
  /// first.
  private static let leastPings = 4
  /// Most disks sync in less than this. For each stamp, one round may be brought forward to this time.
  private static let usualSync: Duration = .milliseconds(2)
  /// The most members that a round asks: all members of a usual cluster.
  private static let perRound = 64
  /// The rate limit for unanswered pings, per second. We remember requests for five seconds, and these pings must leave
  /// room for the probes' requests.
  private static let pingRate = 400
  private static let pingBurst = 256
}

/// The stamps that members are known to have on their disks.
private struct Disks: Equatable, Sendable {
  private struct Copy: Equatable, Sendable {
    var address: Address
    /// Another process may have another disk.
    var incarnation: UInt64
    var stamp: Stamp
  }

  /// In address order: each datagram from one of a thousand members needs a search among all of them.
  private var list: [Copy] = []

  mutating func keep(_ stamp: Stamp, of sender: Message.Sender) {
    let copy = Copy(address: sender.address, incarnation: sender.incarnation, stamp: stamp)
    let index = position(of: sender.address)
    if index == list.count || list[index].address != sender.address {
      list.insert(copy, at: index)
    } else if list[index].incarnation != sender.incarnation || list[index].stamp < stamp {
      // Datagrams may overtake each other, so the greatest counts.
      list[index] = copy
    }
  }

  /// The stamp on this member's disk; nil if nothing is known of its present process.
  func stamp(of member: Member) -> Stamp? {
    let index = position(of: member.address)
    guard index < list.count, list[index].address == member.address, list[index].incarnation == member.incarnation
    else {
      return nil
    }
    return list[index].stamp
  }

  private func position(of address: Address) -> Int { Search.first(below: list.count) { list[$0].address >= address } }
}

/// Which members hold what, at one moment.
private struct Copies {
  /// How many members have not left, as far as we know.
  let members: Int
  private let active: Int
  private let disks: Disks
  /// The stamps that members hold safely, greatest first, ours among them.
  private var held: [Stamp] = []
  private var stored: [Stamp] = []

  init(_ context: Context, _ disks: Disks, onOwnDisk: Stamp?, unlisted: Int) {
    self.disks = disks
    active = context.members.activeCount
    // Without a disk we hold what we answered. With one, our copy counts like any other, once it is on the disk.
    let ours = onOwnDisk ?? Stamp(generation: .max, value: .max)
    held = [ours]
    if onOwnDisk != nil { stored = [ours] }
    var members = unlisted
    for index in 0..<context.members.count {
      let member = context.members[index]
      // If somebody falsely says that a member left, the member objects within seconds.
      if member.state != .left || context.time - member.since < Copies.farewell { members += 1 }
      guard member.isActive, member.address != context.ourselves, let stamp = Copies.safe(member, disks)
      else { continue }
      held.append(stamp)
      if member.durability != .inMemory { stored.append(stamp) }
    }
    self.members = members
    held.sort(by: >)
    stored.sort(by: >)
  }

  /// A member that left still counts in a majority for this long. Otherwise one liar could make a node a majority by
  /// itself. With more, a cluster that is restarted node by node would count its former processes too.
  private static let farewell: Duration = .seconds(60)

  /// What a member would still have after a power cut, if it has a disk; and what it holds, if not.
  private static func safe(_ member: Member, _ disks: Disks) -> Stamp? {
    member.durability == .inMemory ? member.stamp : disks.stamp(of: member)
  }

  func needed(for goal: CopyGoal) -> Int {
    switch goal {
    case .majority: members / 2 + 1
    case .all: active
    case .count(let count): count
    }
  }

  func holding(_ stamp: Stamp) -> Int { held.firstIndex { $0 < stamp } ?? held.count }
  func onDisk(_ stamp: Stamp) -> Int { stored.firstIndex { $0 < stamp } ?? stored.count }
  func hasCopy(_ member: Member, _ stamp: Stamp) -> Bool { Copies.safe(member, disks).map { $0 >= stamp } ?? false }

  /// The names of some members that count for this client and are not known to hold its write. More names would only
  /// make the answer long.
  func behind(_ wait: CopyWaits.Wait, _ context: Context) -> [String] {
    var names: [String] = []
    for index in 0..<context.members.count where names.count < 8 {
      let member = context.members[index]
      let counts = wait.goal == .majority ? member.state != .left : member.isActive
      let holds = member.isActive && hasCopy(member, wait.stamp)
      if counts, !holds, member.address != context.ourselves { names.append(member.name) }
    }
    return names
  }
}
