// Clients that wait until other members hold their writes.
//
// Stamps only grow: a member that sent one holds it or a greater one for as long as its process lives. So one check of
// what members sent last answers all waiting clients. Members that are behind get a ping, which carries our stamp and
// whose answer carries theirs: one round serves all waiting clients. A new write starts a round as soon as the rate
// limit allows, without waiting for answers to the last round, so a client that writes in a loop hardly waits.
//
// A member counts as a copy if it holds the write, or one written on top of it (see `Ancestry`). A majority is counted
// from the size that the operator states. This is not consensus: a greater stamp may still win later. And it trusts
// members: one that lies about itself counts as a copy.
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

    /// Whether a concurrent write has taken this one's place; nil if we cannot tell.
    fileprivate func isSuperseded(_ ancestry: Ancestry) -> Bool? {
      if let isKept = ancestry.contains(stamp) { return !isKept }
      return ancestry.contains(descendant) == true ? false : nil
    }
  }

  private var list: [Wait] = []
  /// What members have on their disks; kept only while a client waits.
  private var disks = StoredStamps()
  /// When a member last became active. Only what members have said since then counts, so all copies existed at the same
  /// time. Otherwise a node that restarts at a new address would count twice until its old address is declared dead.
  private var joined = Instant(microseconds: 0)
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
    _ request: RequestID, for stamp: Stamp, _ goal: CopyGoal, within time: Duration, at now: Instant, limit: Int
  ) -> Bool {
    guard list.count < limit else { return false }
    list.append(Wait(request: request, stamp: stamp, descendant: stamp, goal: goal, since: now, until: now + time))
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

  /// Begins the count anew. A seconded member joins only once it is verified, or fakes could keep the count from ending.
  mutating func memberJoined(_ member: Address, _ context: Context) {
    if !context.isSeconded(member) { joined = context.time }
  }

  /// Refunds the rate limit for a ping that was answered.
  mutating func answered(at now: Instant) { budget.giveBack(at: now) }

  /// Takes a ping for a status from the rate limit. Waiting writes go first, so only one round's worth is spare.
  mutating func takeSparePing(at now: Instant) -> Bool {
    budget.take(leaving: CopyWaits.pingBurst - CopyWaits.perRound, at: now)
  }

  /// Notes what a member's own datagram says about its copy.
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
    _ ancestry: Ancestry, of latest: Stamp, onOwnDisk: Stamp?, _ context: Context,
    using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    checkAt = .distantFuture
    let copies = CopyCount(context, ancestry, disks, onOwnDisk: onOwnDisk, since: joined)
    list = list.compactMap { wait in
      var wait = wait
      let isSuperseded = wait.isSuperseded(ancestry)
      let isOver: Bool
      switch isSuperseded {
      case false?:
        wait.descendant = latest
        isOver = copies.holding(wait.stamp) >= copies.needed(for: wait.goal)
      case true?: isOver = true
      // A notify may have brought our stamp before the datagram with its lineage.
      case nil: isOver = latest.generation > wait.stamp.generation + Lineage.reach
      }
      guard isOver || wait.until <= context.time else { return wait }
      outbox.emit(.answer(wait.request, .copied(copies.receipt(for: wait, isSuperseded: isSuperseded, context))))
      return nil
    }
    firstEnd = list.map(\.until).min() ?? .distantFuture
    guard let wanted = list.map(\.stamp).max() else { return disks = StoredStamps() }
    if roundAt <= context.time { ask(copies, wanted, context, using: &generator, into: &outbox) }
  }

  /// Pings members that are behind.
  private mutating func ask(
    _ copies: CopyCount, _ wanted: Stamp, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let ourselves = context.ourselves
    let targets = context.members.random(CopyWaits.perRound, using: &generator) {
      // Suspects are pinged anyway, and must not use up the pings that others need.
      $0.state == .alive && !$0.isUnreached && $0.address != ourselves && !copies.hasCopy($0, wanted)
    }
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

/// Which members hold which of our ancestors, at one moment.
private struct CopyCount {
  /// The cluster's size, or the active members if they are more.
  private let all: Int
  private let majority: Int
  private let ancestry: Ancestry
  private let disks: StoredStamps
  /// What members said before this time does not count (see `CopyWaits.joined`).
  private let joined: Instant
  /// The stamps that members, including us, hold safely, greatest first.
  private var held: [Stamp] = []
  private var stored: [Stamp] = []

  init(_ context: Context, _ ancestry: Ancestry, _ disks: StoredStamps, onOwnDisk: Stamp?, since joined: Instant) {
    self.ancestry = ancestry
    self.disks = disks
    self.joined = joined
    all = max(context.settings.size ?? 0, context.members.activeCount)
    majority = context.majority ?? context.settings.voters?.majority ?? .max
    // Without a disk, we count as holding every write. With one, our copy counts once it is on the disk.
    if let onOwnDisk {
      if ancestry.contains(onOwnDisk) == true {
        held = [onOwnDisk]
        stored = [onOwnDisk]
      }
    } else {
      held = [Stamp(generation: .max, value: .max)]
    }
    for index in 0..<context.members.count {
      let member = context.members[index]
      guard member.isActive, member.address != context.ourselves, let stamp = safe(member) else { continue }
      held.append(stamp)
      if member.durability != .inMemory { stored.append(stamp) }
    }
    held.sort(by: >)
    stored.sort(by: >)
  }

  /// The stamp on a member's disk, or in its memory if it has no disk; nil if that is unknown or concurrent with ours.
  private func safe(_ member: MemberEntry) -> Stamp? {
    guard let heard = member.heard, heard >= joined else { return nil }
    guard member.durability != .inMemory else {
      return member.stamp.flatMap { ancestry.contains($0) == true ? $0 : nil }
    }
    return disks.copy(of: member).flatMap {
      ancestry.contains($0.hash, in: $0.stored.generation) == true ? $0.stored : nil
    }
  }

  func needed(for goal: CopyGoal) -> Int {
    switch goal {
    case .majority: majority
    case .all: all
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
      stamp: wait.stamp, copies: copies, onDisk: min(onDisk, copies), needed: needed(for: wait.goal),
      members: all, behind: isKept ? behind(wait, context) : [],
      waited: context.time - wait.since, isSuperseded: isSuperseded)
  }

  /// The names of a few members that are not known to hold this write; more would make the answer long. See
  /// `Receipt.behind` for dead and departed members.
  private func behind(_ wait: CopyWaits.Wait, _ context: Context) -> [String] {
    let members = (0..<context.members.count).lazy.map { context.members[$0] }
    let active = members.filter { $0.isActive && $0.address != context.ourselves && !hasCopy($0, wait.stamp) }
    var names = Array(active.prefix(8).map(\.name))
    let isShort = context.members.activeCount < needed(for: wait.goal)
    guard isShort || wait.goal == .all else { return names }
    let (dead, left) = (members.filter { $0.state == .dead }, members.filter { $0.state > .dead && isShort })
    for gone in Array(dead) + Array(left) where names.count < 8 && !names.contains(gone.name) {
      // A node that has restarted at another address is not missing.
      if !members.contains(where: { $0.isActive && $0.name == gone.name }) { names.append(gone.name) }
    }
    return names
  }
}
