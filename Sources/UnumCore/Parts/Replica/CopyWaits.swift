// Clients that wait until other members hold their writes.
//
// Stamps only grow: a member that sent one holds it or a greater one for as long as its process lives. So one check of
// what members sent last answers all waiting clients. Members that are behind get a ping, which carries our stamp and
// whose answer carries theirs: one round serves all waiting clients. A new write starts a round as soon as the rate
// limit allows, without waiting for answers to the last round, so a client that writes in a loop hardly waits.
//
// A member counts as a copy if it holds the write, or one written on top of it (see `Ancestry`). A majority is counted
// from the size that the operator states. This is not consensus: a greater stamp may still win later. And it trusts
// members: one that lies about itself counts as a copy. For a forced write, any stamp that keeps it counts, so
// each forced write takes a count of its own.
//
// Members count together only if they ran at the same instant, so that a node that moves never counts twice (see
// `Lifespan`). A newcomer takes nothing from the count, and adds to it once the others have answered again.
//
// Rejected: a majority of the members that we know (a restarted node knows too few, or remembers too many), and
// acknowledged pushes (twice the packets for every write, although clients wait for few).

struct CopyWaits: Equatable, Sendable {
  struct Wait: Equatable, Sendable {
    var request: RequestID
    var stamp: Stamp
    /// The latest stamp that is known to be this write or on top of it. A long wait outlasts what `Ancestry` keeps.
    var descendant: Stamp
    var goal: CopyGoal
    var since: Instant
    var until: Instant
    /// Nil for a plain write.
    var forced: ForcedWriteTracker?

    /// The least of our ancestors that counts as a copy.
    fileprivate var wanted: Stamp { max(stamp, Stamp(generation: forced?.keptSince.generation ?? 0, value: .min)) }

    /// Whether a concurrent write has taken this one's place; nil if we cannot tell.
    fileprivate mutating func isSuperseded(_ ancestry: Ancestry, held: StampWithLineage) -> Bool? {
      guard forced == nil else { return forced?.update(ancestry, held: held).map { !$0 } }
      if let isKept = ancestry.contains(stamp) { return !isKept }
      return ancestry.contains(descendant) == true ? false : nil
    }
  }

  private var list: [Wait] = []
  /// What members have on their disks; kept only while a client waits.
  private var disks = StoredStamps()
  /// When the first wait times out.
  private var firstEnd = Instant.distantFuture
  /// When to check whether a wait is over: at once after news of a copy.
  private var checkAt = Instant.distantFuture
  /// When the next round of pings is due.
  private var roundAt = Instant(microseconds: 0)
  /// When the rate limit allows the next round.
  private var allowedAt = Instant(microseconds: 0)
  /// The stamp that the last round asked for, and how many rounds have asked for it.
  private var asked = Stamp.initial
  private var rounds = 0
  /// Whether a round for this stamp was already brought forward, because members' disks were about to finish.
  private var isEarly = false
  private var budget = TokenBucket(
    perSecond: CopyWaits.pingRate, burst: CopyWaits.pingBurst, at: Instant(microseconds: 0))

  var isEmpty: Bool { list.isEmpty }
  var deadline: Instant { list.isEmpty ? .distantFuture : min(firstEnd, checkAt, roundAt) }

  /// Adds a client that waits until enough members hold this stamp. Returns false if there is no room.
  mutating func add(
    _ request: RequestID, for stamp: Stamp, isForced: Bool, _ goal: CopyGoal, within time: Duration, at now: Instant,
    limit: Int
  ) -> Bool {
    guard list.count < limit else { return false }
    let forced = isForced ? ForcedWriteTracker(stamp) : nil
    list.append(
      Wait(request: request, stamp: stamp, descendant: stamp, goal: goal, since: now, until: now + time, forced: forced)
    )
    firstEnd = min(firstEnd, now + time)
    checkAt = now
    if stamp != asked { roundAt = min(roundAt, allowedAt) }
    return true
  }

  /// Ends this client's wait early, so that it gets its answer now.
  mutating func end(_ request: RequestID, at now: Instant) {
    guard let index = list.firstIndex(where: { $0.request == request }) else { return }
    list[index].until = now
    firstEnd = now
  }

  /// Refunds the rate limit for a ping that was answered.
  mutating func answered(at now: Instant) { budget.giveBack(at: now) }

  /// Takes a ping for a status from the rate limit. Waiting writes go first, so only one round's worth is spare.
  mutating func takeSparePing(at now: Instant) -> Bool {
    budget.take(leaving: CopyWaits.pingBurst - CopyWaits.perRound, at: now)
  }

  /// Records what a member's own datagram says about its copy.
  mutating func heard(_ message: Message, at now: Instant) {
    guard !list.isEmpty else { return }
    checkAt = now
    switch message.sender.durability {
    case .inMemory: break
    case .stored: disks.keep(message.stamp, hash: Lineage.hash(of: message.stamp), of: message.sender)
    case .storing:
      // The disk may have another value of that generation.
      if let stored = message.sender.stored {
        disks.keep(Stamp(generation: stored.generation, value: .min), hash: stored.hash, of: message.sender)
      }
      let early = max(now + CopyWaits.usualSync, allowedAt)
      if !isEarly, roundAt > early {
        roundAt = early
        isEarly = true
      }
    }
  }

  /// Answers the clients whose writes are copied or overwritten, or whose time is up, and pings members for the rest.
  /// - Parameter onOwnDisk: the stamp on our own disk; nil if we have no disk.
  mutating func advance(
    _ ancestry: Ancestry, of latest: Stamp, held: StampWithLineage, onOwnDisk: Stamp?, _ context: Context,
    using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    checkAt = .distantFuture
    guard let oldest = list.lazy.map(\.stamp).min() else { return }
    let plain = CopyCount(context, ancestry, disks, onOwnDisk: onOwnDisk, oldest: oldest)
    list = list.compactMap { wait in
      var wait = wait
      let isSuperseded = wait.isSuperseded(ancestry, held: held)
      let copies =
        wait.forced.map { CopyCount(context, ancestry, disks, of: $0, onOwnDisk: onOwnDisk, oldest: $0.write) } ?? plain
      let isOver: Bool
      switch isSuperseded {
      case false?:
        wait.descendant = latest
        isOver = copies.holding(wait.stamp) >= copies.needed(for: wait)
      case true?: isOver = true
      // A notify may have brought our stamp before the datagram with its lineage.
      case nil: isOver = !ancestry.lacksLineage && latest.generation > wait.stamp.generation + Lineage.reach
      }
      guard isOver || wait.until <= context.time else { return wait }
      outbox.emit(.answer(wait.request, .copied(copies.receipt(for: wait, isSuperseded: isSuperseded, context))))
      return nil
    }
    firstEnd = list.map(\.until).min() ?? .distantFuture
    guard let wanted = list.map(\.wanted).max() else { return disks = StoredStamps() }
    if roundAt <= context.time { ask(plain, wanted, context, using: &generator, into: &outbox) }
  }

  /// Pings members that are behind, and those that have not answered since a newcomer was listed.
  private mutating func ask(
    _ copies: CopyCount, _ wanted: Stamp, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let ourselves = context.ourselves
    var targets = context.members.random(CopyWaits.perRound, using: &generator) {
      // Suspects are pinged anyway, and must not use up the pings that others need.
      $0.state == .alive && !$0.isUnreached && $0.address != ourselves && !copies.hasCopy($0, wanted)
    }
    let stale = copies.stale(holding: wanted).prefix(max(CopyWaits.perRound - targets.count, CopyWaits.leastStale))
    targets = Array(targets.prefix(CopyWaits.perRound - stale.count)) + stale
    for target in targets where outbox.allowPing(to: target, context) && budget.take(at: context.time) {
      outbox.ask(.ping(target: target), target, for: .copy)
    }
    // The wanted stamp may be smaller than the last one, if that one was given up (`Register.giveUp`).
    if wanted != asked {
      asked = wanted
      rounds = 0
      isEarly = false
    }
    rounds += 1
    let quickRounds = CopyWaits.quickRounds + context.members.activeCount / CopyWaits.perRound
    let interval = rounds < quickRounds ? CopyWaits.interval : CopyWaits.longInterval
    // We need not ask again for an answer that is still on its way.
    let answered = context.time + max(interval, .microseconds(context.members.roundTrip.bound))
    allowedAt = context.time + CopyWaits.spacing * max(targets.count, CopyWaits.leastPings)
    roundAt = max(answered, allowedAt)
  }

  /// The time between two rounds for the same stamp. With less, busy members would be pinged again before they answer.
  private static let interval: Duration = .milliseconds(8)
  /// After this many rounds we use `longInterval`: a member without a copy by then has a slow or broken disk. At 20 %
  /// loss, one member in twenty thousand misses that many. Large clusters get more, as a round asks only some members.
  private static let quickRounds = 10
  private static let longInterval: Duration = .milliseconds(100)
  /// How long each ping delays the next round: 1 ms in all with five members, and 12 ms with fifty. So a node sends at
  /// most 4,000 pings a second, which with their answers cost a tenth of a core.
  private static let spacing: Duration = .microseconds(250)
  /// A round is charged for at least this many pings, so that the write's push, which may wait 1 ms, goes out first.
  private static let leastPings = 4
  /// The time within which most disks sync. For each stamp, one round may be brought forward to this time.
  private static let usualSync: Duration = .milliseconds(2)
  /// The most members that a round asks: all members of a usual cluster.
  private static let perRound = 64
  /// How many of these may go to members that we ask again, even if others are behind, which may never answer. With an
  /// eighth, joins prolong a wait by a seventh at most.
  private static let leastStale = 8
  /// The rate limit for unanswered pings, per second. We remember requests for five seconds, and these pings must leave
  /// room for the probes' requests.
  private static let pingRate = 400
  private static let pingBurst = 256
}

/// The stamps that members are known to have on their disks.
private struct StoredStamps: Equatable, Sendable {
  struct Copy: Equatable, Sendable {
    fileprivate var address: Address
    /// The member's incarnation, because another process may have another disk.
    fileprivate var incarnation: UInt64
    var stored: Stamp
    /// The hash of the stamp on its disk, which tells an ancestor of ours from a concurrent stamp.
    var hash: UInt16
  }

  /// Sorted by address, because each datagram from a member needs a search.
  private var list: [Copy] = []

  mutating func keep(_ stored: Stamp, hash: UInt16, of sender: Message.Sender) {
    let copy = Copy(address: sender.address, incarnation: sender.incarnation, stored: stored, hash: hash)
    let index = position(of: sender.address)
    if index == list.count || list[index].address != sender.address {
      list.insert(copy, at: index)
    } else if list[index].incarnation != sender.incarnation || list[index].stored < stored {
      // Datagrams may be reordered, so keep the greatest stamp.
      list[index] = copy
    }
  }

  /// What is on this member's disk; nil if nothing is known of its present process.
  func copy(of member: MemberEntry) -> Copy? {
    let index = position(of: member.address)
    guard index < list.count, list[index].address == member.address else { return nil }
    return list[index].incarnation == member.incarnation ? list[index] : nil
  }

  private func position(of address: Address) -> Int {
    BinarySearch.first(below: list.count) { list[$0].address >= address }
  }
}

/// Which members hold which of our ancestors, or which stamps that keep a forced write, at one moment.
private struct CopyCount {
  /// Another active member that safely holds a stamp for which a client waits, or a later one.
  private struct Holder {
    var address: Address
    var stamp: Stamp
    var isStored: Bool
    var isSuspect: Bool
    var lifespan: Lifespan
  }

  /// The cluster's size, or the active members if they are more.
  private let all: Int
  private let majority: Int
  private let ancestry: Ancestry
  private let disks: StoredStamps
  private let forced: ForcedWriteTracker?
  private let size: Int
  private let isLarge: Bool
  private var holders: [Holder] = []
  /// Only the holders that ran at this instant are counted.
  private var instant = Instant.distantFuture
  private var uncounted: [Holder] = []
  /// The stamps that members, including us, hold safely, greatest first.
  private var held: [Stamp] = []
  private var stored: [Stamp] = []

  /// - Parameter oldest: the least stamp for which a client waits.
  init(
    _ context: Context, _ ancestry: Ancestry, _ disks: StoredStamps, of forced: ForcedWriteTracker? = nil,
    onOwnDisk: Stamp?, oldest: Stamp
  ) {
    self.ancestry = ancestry
    self.disks = disks
    self.forced = forced
    size = context.settings.size ?? 0
    isLarge = context.isLarge
    all = max(size, context.members.activeCount)
    majority = context.majority ?? context.settings.voters?.majority ?? .max
    // Without a disk, we count as holding every write. With one, our copy counts once it is on the disk.
    if let onOwnDisk {
      if counts(Lineage.Ancestor(onOwnDisk)) {
        held = [onOwnDisk]
        stored = [onOwnDisk]
      }
    } else {
      held = [Stamp(generation: .max, value: .max)]
    }
    holders = findHolders(of: oldest, context)
    instant = Lifespan.mostSharedInstant(of: holders.map(\.lifespan))
    uncounted = holders.filter { [instant] in !$0.lifespan.contains(instant) }
    for holder in holders where holder.lifespan.contains(instant) {
      held.append(holder.stamp)
      if holder.isStored { stored.append(holder.stamp) }
    }
    held.sort(by: >)
    stored.sort(by: >)
  }

  private func findHolders(of oldest: Stamp, _ context: Context) -> [Holder] {
    (0..<context.members.count).compactMap { index in
      let member = context.members[index]
      guard member.isActive, member.address != context.ourselves, let stamp = safe(member), stamp >= oldest
      else { return nil }
      return Holder(
        address: member.address, stamp: stamp, isStored: member.durability != .inMemory,
        isSuspect: member.state == .suspect, lifespan: member.lifespan)
    }
  }

  /// The holders that have not answered since the newest one was listed. Those that answered longest ago come first, so
  /// that each has its turn, however often members join.
  func stale(holding stamp: Stamp) -> [Address] {
    guard let newest = holders.lazy.map(\.lifespan.start).max() else { return [] }
    let stale = holders.filter { $0.stamp >= stamp && !$0.isSuspect && !$0.lifespan.contains(newest) }
    return stale.sorted { $0.lifespan.end < $1.lifespan.end }.map(\.address)
  }

  /// The stamp on a member's disk, or in its memory if it has no disk; nil if that is unknown or concurrent with ours.
  private func safe(_ member: MemberEntry) -> Stamp? {
    guard member.durability != .inMemory else {
      return member.stamp.flatMap { counts(Lineage.Ancestor($0)) ? $0 : nil }
    }
    return disks.copy(of: member).flatMap {
      counts(Lineage.Ancestor(generation: $0.stored.generation, hash: $0.hash)) ? $0.stored : nil
    }
  }

  /// Whether a wait for all needs this member only to hold the write, not to be counted, as it has joined since.
  /// In a large cluster the next one may join before we have asked all the others again.
  private func isLatecomer(_ lifespan: Lifespan, to wait: CopyWaits.Wait) -> Bool {
    isLarge && wait.goal == .all && lifespan.start > wait.since
  }

  private func counts(_ stamp: Lineage.Ancestor) -> Bool {
    forced?.isKept(by: stamp, ancestry) ?? (ancestry.contains(stamp) == true)
  }

  func needed(for wait: CopyWaits.Wait) -> Int {
    switch wait.goal {
    case .majority: majority
    case .all: max(size, all - uncounted.count { $0.stamp >= wait.stamp && isLatecomer($0.lifespan, to: wait) })
    case .count(let count): count
    }
  }

  /// How many members hold this ancestor of our stamp, or a later one.
  func holding(_ stamp: Stamp) -> Int { held.firstIndex { $0 < stamp } ?? held.count }
  func hasCopy(_ member: MemberEntry, _ stamp: Stamp) -> Bool { safe(member).map { $0 >= stamp } ?? false }

  /// The answer to a waiting client. Copies are counted only if its write is among our ancestors.
  func receipt(for wait: CopyWaits.Wait, isSuperseded: Bool?, _ context: Context) -> Receipt {
    let isKept = isSuperseded == false
    let copies = isKept ? holding(wait.stamp) : 0
    // Voters do not say what their disks have, but an agreed write is on a majority of them.
    let onDisk = max(stored.firstIndex { $0 < wait.stamp } ?? stored.count, context.settings.voters?.majority ?? 0)
    return Receipt(
      stamp: wait.stamp, copies: copies, onDisk: min(onDisk, copies), needed: needed(for: wait),
      members: wait.goal == .all ? needed(for: wait) : all, behind: isKept ? behind(wait, context) : [],
      waited: context.time - wait.since, isSuperseded: isSuperseded)
  }

  private func hasConfirmed(_ member: MemberEntry, _ wait: CopyWaits.Wait) -> Bool {
    hasCopy(member, wait.stamp) && (member.lifespan.contains(instant) || isLatecomer(member.lifespan, to: wait))
  }

  /// The names of a few members that are not known to hold this write; more would make the answer long. See
  /// `Receipt.behind` for dead and departed members.
  private func behind(_ wait: CopyWaits.Wait, _ context: Context) -> [String] {
    let members = (0..<context.members.count).lazy.map { context.members[$0] }
    let active = members.filter { $0.isActive && $0.address != context.ourselves && !hasConfirmed($0, wait) }
    var names = Array(active.prefix(8).map(\.name))
    let isShort = context.members.activeCount < needed(for: wait)
    guard isShort || wait.goal == .all else { return names }
    let (dead, left) = (members.filter { $0.state == .dead }, members.filter { $0.state > .dead && isShort })
    let namesakes = Namesakes(in: context.members)
    for gone in Array(dead) + Array(left) where names.count < 8 && !names.contains(gone.name) {
      // A node that has restarted at another address is not missing.
      if !namesakes.haveReplaced(gone) { names.append(gone.name) }
    }
    return names
  }
}
