// Clients that wait until other members hold their writes.
//
// Stamps only grow, so a member holds at least the last stamp that it sent, for as long as its process lives. We send a
// *round* of pings to the members that are behind. A ping carries our stamp, and its ack carries the member's. One
// round serves all waiting clients. A new write starts a round as soon as the rate limit allows, without waiting for
// the acks of the last round, so a client that writes in a loop hardly waits.
//
// A member counts as a copy if it holds the write, or one written on top of it (see `Ancestry`). A majority is counted
// from the size that the operator states. This is not consensus: a greater stamp may still win later. We also trust
// what members say about their copies. Forced writes have their own rule for which stamps count (see
// `ForcedWriteTracker`).
//
// A member with a disk counts once it would show the write after a restart. Our ping asks it to store the write now,
// and to tell us when it has (see `CopyRequests`). A voter needs a second sync for that after its vote, because it shows
// only stamps that it knows to be committed. Only a wait for a majority skips that sync, and counts a voter's copy in
// memory: the votes on a quorum of disks already keep the write from being lost.
//
// A node that changes its address is listed at two addresses for a while, and must not count twice. So we count only
// members that are known to have run at one common instant (see `Lifespan`). A newcomer thus adds to the count only
// after the other members have acked again, which shows that they ran alongside it.
//
// Rejected: a majority of the members that we know (a restarted node knows too few, or remembers too many), and
// acknowledged pushes (twice the packets for every write, although clients wait for few).

struct CopyWaits: Equatable, Sendable {
  struct Wait: Equatable, Sendable {
    var request: RequestID
    var stamp: Stamp
    /// The latest stamp that is known to be this write or on top of it. We check this stamp instead of the write if the
    /// wait lasts so long that `Ancestry` has evicted the write.
    var descendant: Stamp
    var goal: CopyGoal
    var startedAt: Instant
    var deadline: Instant
    /// Nil for a plain write.
    var forced: ForcedWriteTracker?

    /// The least stamp that a member must hold to count as a copy.
    fileprivate var wanted: Stamp {
      guard let keptSince = forced?.keptSince else { return stamp }
      let leastKeepingStamp = Stamp(generation: keptSince.generation, value: .min)
      return max(stamp, leastKeepingStamp)
    }

    /// Updates the tracker of a forced write. Returns whether a concurrent write has taken this write's place; nil if
    /// we cannot tell.
    fileprivate mutating func checkSuperseded(_ ancestry: Ancestry, current: StampWithLineage) -> Bool? {
      if forced != nil {
        guard let isKept = forced?.update(ancestry, current: current) else { return nil }
        return !isKept
      }
      if let isKept = ancestry.contains(stamp) { return !isKept }
      if ancestry.contains(descendant) == true { return false }
      return nil
    }
  }

  private var waits: [Wait] = []
  /// What members have on their disks; kept only while a client waits.
  private var disks = StoredStamps()
  /// When the first wait times out.
  private var earliestTimeout = Instant.distantFuture
  /// When to check whether a wait is over: at once after news of a copy.
  private var checkAt = Instant.distantFuture
  /// When the next round of pings is due.
  private var nextRoundAt = Instant(microseconds: 0)
  /// When the rate limit allows the next round.
  private var nextRoundAllowedAt = Instant(microseconds: 0)
  /// The stamp that the last round asked for, and how many rounds have asked for it.
  private var lastRoundStamp = Stamp.initial
  private var rounds = 0
  /// The rate limit for unacknowledged pings.
  private var budget = TokenBucket(
    perSecond: CopyWaits.pingRate, burst: CopyWaits.pingBurst, at: Instant(microseconds: 0))

  var isEmpty: Bool { waits.isEmpty }
  var deadline: Instant {
    guard !waits.isEmpty else { return .distantFuture }
    return min(earliestTimeout, checkAt, nextRoundAt)
  }

  /// Adds a client that waits until enough members hold this stamp. Returns false if there is no room.
  mutating func add(
    _ request: RequestID, for stamp: Stamp, isForced: Bool, _ goal: CopyGoal, within timeout: Duration, at now: Instant,
    limit: Int
  ) -> Bool {
    guard waits.count < limit else { return false }
    let forced = isForced ? ForcedWriteTracker(stamp) : nil
    waits.append(
      Wait(
        request: request, stamp: stamp, descendant: stamp, goal: goal, startedAt: now, deadline: now + timeout,
        forced: forced)
    )
    earliestTimeout = min(earliestTimeout, now + timeout)
    checkAt = now
    if stamp != lastRoundStamp { nextRoundAt = min(nextRoundAt, nextRoundAllowedAt) }
    return true
  }

  /// Ends this client's wait early, so that it gets its result now.
  mutating func end(_ request: RequestID, at now: Instant) {
    guard let index = waits.firstIndex(where: { $0.request == request }) else { return }
    waits[index].deadline = now
    earliestTimeout = now
  }

  /// Refunds the rate limit for a ping that was acknowledged.
  mutating func ackReceived(at now: Instant) { budget.giveBack(at: now) }

  /// Takes a token for a ping of `StatusPoller`. Waiting writes have priority, so the poller gets tokens only while the
  /// bucket is nearly full.
  mutating func takeSparePing(at now: Instant) -> Bool {
    budget.take(leaving: CopyWaits.pingBurst - CopyWaits.maximumPingsPerRound, at: now)
  }

  mutating func ownCopyStored(at now: Instant) { checkAt = now }

  /// Records what a member's own datagram says about its copy.
  mutating func messageReceived(_ message: Message, at now: Instant) {
    guard !waits.isEmpty else { return }
    checkAt = now
    if case .ack = message.body, let alarms = message.alarms { disks.record(alarms, of: message.sender.address) }
    switch message.sender.durability {
    case .inMemory: break
    case .stored: disks.record(message.stamp, hash: Lineage.hash(of: message.stamp), of: message.sender)
    case .storing:
      // We learn only the stored stamp's generation and hash, not its value. Assuming the least value never overstates
      // what the disk has.
      if let stored = message.sender.stored {
        disks.record(Stamp(generation: stored.generation, value: .min), hash: stored.hash, of: message.sender)
      }
    }
  }

  /// Completes the waits whose writes are copied or overwritten, or whose time is up, and pings members for the rest.
  /// - Parameters:
  ///   - latest: our newest stamp, which may still wait for the disk.
  ///   - current: the stamp that clients see.
  ///   - onOwnDisk: the stamp on our own disk; nil if we have no disk.
  mutating func advance(
    _ ancestry: Ancestry, latest: Stamp, current: StampWithLineage, onOwnDisk: Stamp?, absent: AbsentMembers,
    _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    checkAt = .distantFuture
    guard let oldest = waits.lazy.map(\.stamp).min() else { return }
    let countCopies = { [disks] (forced: ForcedWriteTracker?, needsVotersDisks: Bool) in
      CopyCount(
        context, ancestry, disks, of: forced, needsVotersDisks: needsVotersDisks, onOwnDisk: onOwnDisk,
        oldest: forced?.write ?? oldest)
    }
    // Plain writes share these two counts.
    lazy var copiesWithVotersDisks = countCopies(nil, true)
    lazy var majorityCopies = countCopies(nil, false)
    waits = waits.compactMap { wait in
      var wait = wait
      let isSuperseded = wait.checkSuperseded(ancestry, current: current)
      let copies =
        if let forced = wait.forced {
          countCopies(forced, wait.goal.needsVotersDisks)
        } else if wait.goal.needsVotersDisks {
          copiesWithVotersDisks
        } else {
          majorityCopies
        }
      if isSuperseded == false { wait.descendant = latest }
      let isOver = copies.ends(wait, isSuperseded: isSuperseded, latest: latest)
      guard isOver || wait.deadline <= context.time else { return wait }
      let receipt = copies.receipt(for: wait, isSuperseded: isSuperseded, absent: absent, context)
      outbox.emit(.complete(wait.request, .copied(receipt)))
      return nil
    }
    earliestTimeout = waits.map(\.deadline).min() ?? .distantFuture
    guard let wanted = waits.map(\.wanted).max() else {
      disks = StoredStamps()
      return
    }
    guard nextRoundAt <= context.time else { return }
    let strictestCopies = waits.contains(where: \.goal.needsVotersDisks) ? copiesWithVotersDisks : majorityCopies
    sendPings(strictestCopies, wanted, context, using: &generator, into: &outbox)
  }

  /// Pings members that are behind, and those that have not acked since a newcomer was listed.
  private mutating func sendPings(
    _ copies: CopyCount, _ wanted: Stamp, _ context: Context, using generator: inout Generator,
    into outbox: inout Outbox
  ) {
    let localAddress = context.localAddress
    let lagging = context.members.random(CopyWaits.maximumPingsPerRound, using: &generator) { member in
      // Suspects are pinged anyway, and must not use up the pings that others need.
      guard member.state == .alive, !member.isIndirectOnly else { return false }
      return member.address != localAddress && !copies.hasCopy(member, wanted)
    }
    let roomForStale = max(CopyWaits.maximumPingsPerRound - lagging.count, CopyWaits.reservedStalePings)
    let stale = copies.staleHolders(of: wanted).prefix(roomForStale)
    let roomForLagging = CopyWaits.maximumPingsPerRound - stale.count
    let targets: [Address] = Array(lagging.prefix(roomForLagging)) + stale
    for target in targets {
      guard outbox.allowPing(to: target, context) else { continue }
      guard budget.take(at: context.time) else { continue }
      var ping = Outgoing(body: .ping(target: target), destination: target, purpose: .copy)
      ping.wantsStoredCopy = wantsStoredCopy(from: target, copies, context)
      outbox.send(ping)
    }
    scheduleNextRound(for: wanted, afterPings: targets.count, context)
  }

  /// Whether to ask this member for a stored copy. A voter must not be asked needlessly, because its extra sync may
  /// delay the next write. Any other member stores each stamp at once anyway, or has no disk and ignores the request.
  private func wantsStoredCopy(from address: Address, _ copies: CopyCount, _ context: Context) -> Bool {
    guard let member = context.members[address] else { return false }
    let isVoter = context.settings.voters?.seat(of: member.name) != nil
    guard isVoter else { return true }
    return waits.contains { $0.goal.needsVotersDisks && !copies.hasCopy(member, $0.wanted) }
  }

  private mutating func scheduleNextRound(for wanted: Stamp, afterPings pingCount: Int, _ context: Context) {
    // Test for any change, not just growth: the stamp gets smaller after `Register.retract`.
    if wanted != lastRoundStamp {
      lastRoundStamp = wanted
      rounds = 0
    }
    rounds += 1
    let quickRounds = CopyWaits.quickRounds + context.members.activeCount / CopyWaits.maximumPingsPerRound
    let interval = rounds < quickRounds ? CopyWaits.interval : CopyWaits.longInterval
    // We need not ask again for an ack that is still on its way.
    let acksExpectedBy = context.time + max(interval, .microseconds(context.members.roundTrip.bound))
    nextRoundAllowedAt = context.time + CopyWaits.spacing * max(pingCount, CopyWaits.minimumChargedPings)
    nextRoundAt = max(acksExpectedBy, nextRoundAllowedAt)
  }

  /// The time between two rounds for the same stamp. With a shorter interval, busy members would be pinged again before
  /// they ack.
  private static let interval: Duration = .milliseconds(8)
  /// After this many rounds we use `longInterval`: a member without a copy by then has a slow or broken disk. At 20 %
  /// loss, one member in twenty thousand misses all quick rounds. Large clusters get extra quick rounds, as a round
  /// asks only some members.
  private static let quickRounds = 10
  private static let longInterval: Duration = .milliseconds(100)
  /// How long each ping delays the next round. That adds up to 1 ms with five members, and 12 ms with fifty. So a node
  /// sends at most 4,000 pings a second, which with their acks cost a tenth of a core.
  private static let spacing: Duration = .microseconds(250)
  /// A round delays the next one as if it had at least this many pings, that is by 1 ms. A new write's push may wait
  /// that long, and should go out before the pings.
  private static let minimumChargedPings = 4
  /// How many members a round pings at most: all members of a usual cluster.
  private static let maximumPingsPerRound = 64
  /// How many pings of a round are reserved for stale holders (see `CopyCount.staleHolders`). Otherwise lagging
  /// members that never ack could take all pings. The reserve slows the pinging of lagging members by a seventh at
  /// most.
  private static let reservedStalePings = 8
  /// The rate limit for unacknowledged pings, per second. Each such ping stays in `PendingRequests` for five seconds,
  /// and probes need room there too.
  private static let pingRate = 400
  private static let pingBurst = 256
}

extension CopyGoal {
  /// Whether a voter counts only once its disk has the committed stamp, and not just its vote.
  var needsVotersDisks: Bool { self != .majority }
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
  private var copies: [Copy] = []
  /// The members whose last ack reported a failed disk.
  private(set) var failed: [Address] = []

  private static let diskFailed = AlarmSet(kinds: [.diskFailed])

  mutating func record(_ alarms: AlarmSet, of member: Address) {
    if let index = failed.firstIndex(of: member) { failed.remove(at: index) }
    if alarms.contains(StoredStamps.diskFailed) { failed.append(member) }
  }

  mutating func record(_ stored: Stamp, hash: UInt16, of sender: Message.Sender) {
    let copy = Copy(address: sender.address, incarnation: sender.incarnation, stored: stored, hash: hash)
    let index = position(of: sender.address)
    if index == copies.count || copies[index].address != sender.address {
      copies.insert(copy, at: index)
      return
    }
    // Datagrams may be reordered, so keep the greatest stamp of an incarnation.
    let isOtherIncarnation = copies[index].incarnation != sender.incarnation
    if isOtherIncarnation || stored > copies[index].stored { copies[index] = copy }
  }

  /// What is on this member's disk; nil if nothing is known of its present process.
  func copy(of member: MemberEntry) -> Copy? {
    let index = position(of: member.address)
    guard index < copies.count, copies[index].address == member.address else { return nil }
    guard copies[index].incarnation == member.incarnation else { return nil }
    return copies[index]
  }

  private func position(of address: Address) -> Int {
    BinarySearch.first(below: copies.count) { copies[$0].address >= address }
  }
}

/// A snapshot of the members that count as copies: either of any plain write, or of one forced write.
private struct CopyCount {
  /// An active peer that safely holds an awaited stamp or a later one. *Safely* means on its disk, if that is needed.
  private struct Holder {
    var address: Address
    var stamp: Stamp
    var isStored: Bool
    var isSuspect: Bool
    var lifespan: Lifespan
  }

  /// The configured size or the number of active members, whichever is greater.
  private let memberCount: Int
  /// `Int.max`, which no count reaches, if the cluster has neither a size nor voters.
  private let majority: Int
  private let ancestry: Ancestry
  private let disks: StoredStamps
  private let forced: ForcedWriteTracker?
  /// The names of the voters, if their copies count before they are on disk; otherwise empty.
  private var votersCountedInMemory: [String] = []
  private let configuredSize: Int
  private let isLarge: Bool
  private var holders: [Holder] = []
  /// Only the holders that ran at this instant are counted.
  private var countedAt = Instant.distantFuture
  /// The holders that are not known to have run at that instant.
  private var uncounted: [Holder] = []
  /// The stamp that we hold safely; nil if it is concurrent with the awaited ones.
  private var ownSafeStamp: Stamp?
  /// The stamps that members, including us, hold safely, greatest first.
  private var safeStamps: [Stamp] = []
  /// The safe stamps that are on a disk.
  private var storedStamps: [Stamp] = []

  /// - Parameter oldest: the least stamp for which a client waits.
  init(
    _ context: Context, _ ancestry: Ancestry, _ disks: StoredStamps, of forced: ForcedWriteTracker?,
    needsVotersDisks: Bool, onOwnDisk: Stamp?, oldest: Stamp
  ) {
    self.ancestry = ancestry
    self.disks = disks
    self.forced = forced
    configuredSize = context.settings.size ?? 0
    isLarge = context.isLarge
    memberCount = max(configuredSize, context.members.activeCount)
    majority = context.majority ?? context.settings.voters?.majority ?? .max
    if !needsVotersDisks, let voters = context.settings.voters { votersCountedInMemory = voters.names }
    if let onOwnDisk, !votersCountedInMemory.contains(context.identity.name) {
      // Our own copy counts once it is on the disk.
      if countsAsCopy(Lineage.Ancestor(onOwnDisk)) {
        ownSafeStamp = onOwnDisk
        storedStamps = [onOwnDisk]
      }
    } else {
      // In memory, we count as a copy of every write. The greatest possible stamp has that effect.
      ownSafeStamp = Stamp(generation: .max, value: .max)
    }
    if let ownSafeStamp { safeStamps = [ownSafeStamp] }
    holders = findHolders(of: oldest, context)
    countedAt = Lifespan.instantOfMaximumOverlap(of: holders.map(\.lifespan))
    uncounted = holders.filter { [countedAt] in !$0.lifespan.contains(countedAt) }
    for holder in holders where holder.lifespan.contains(countedAt) {
      safeStamps.append(holder.stamp)
      if holder.isStored { storedStamps.append(holder.stamp) }
    }
    safeStamps.sort(by: >)
    storedStamps.sort(by: >)
  }

  private func findHolders(of oldest: Stamp, _ context: Context) -> [Holder] {
    (0..<context.members.count).compactMap { index in
      let member = context.members[index]
      guard member.isActive, member.address != context.localAddress else { return nil }
      guard let stamp = safeStamp(of: member), stamp >= oldest else { return nil }
      return Holder(
        address: member.address, stamp: stamp, isStored: !countsInMemory(member),
        isSuspect: member.state == .suspect, lifespan: member.lifespan)
    }
  }

  /// The *stale* holders, which have not acked since the newest holder was listed. They must ack again to be counted
  /// together with it. Those that acked longest ago come first, so that each has its turn, however often members join.
  func staleHolders(of stamp: Stamp) -> [Address] {
    guard let newestListedAt = holders.lazy.map(\.lifespan.start).max() else { return [] }
    let stale = holders.filter { $0.stamp >= stamp && !$0.isSuspect && !$0.lifespan.contains(newestListedAt) }
    return stale.sorted { $0.lifespan.end < $1.lifespan.end }.map(\.address)
  }

  private func countsInMemory(_ member: MemberEntry) -> Bool {
    member.durability == .inMemory || votersCountedInMemory.contains(member.name)
  }

  /// The stamp on a member's disk, or in its memory if that is enough; nil if that is unknown or concurrent with ours.
  private func safeStamp(of member: MemberEntry) -> Stamp? {
    if countsInMemory(member) {
      guard let stamp = member.stamp, countsAsCopy(Lineage.Ancestor(stamp)) else { return nil }
      return stamp
    }
    guard let copy = disks.copy(of: member) else { return nil }
    let ancestor = Lineage.Ancestor(generation: copy.stored.generation, hash: copy.hash)
    guard countsAsCopy(ancestor) else { return nil }
    return copy.stored
  }

  /// Whether this member joined a large cluster during a wait for all members. Such a member must hold the write, but
  /// need not have run at `countedAt`. Showing that would take a new ack from all other members. By then the next
  /// member may have joined, and the wait would never end.
  private func isLatecomer(_ lifespan: Lifespan, to wait: CopyWaits.Wait) -> Bool {
    isLarge && wait.goal == .all && lifespan.start > wait.startedAt
  }

  private func countsAsCopy(_ stamp: Lineage.Ancestor) -> Bool {
    if let forced { return forced.isKept(by: stamp, ancestry) }
    return ancestry.contains(stamp) == true
  }

  func needed(for wait: CopyWaits.Wait) -> Int {
    switch wait.goal {
    case .majority: return majority
    case .all:
      // Latecomers that hold the write are not counted as copies, so we do not require them either.
      let latecomers = uncounted.count { $0.stamp >= wait.stamp && isLatecomer($0.lifespan, to: wait) }
      return max(configuredSize, memberCount - latecomers)
    case .count(let count): return count
    }
  }

  /// Whether a wait has its result, so that it need not last until its timeout. `latest` is our newest stamp.
  func ends(_ wait: CopyWaits.Wait, isSuperseded: Bool?, latest: Stamp) -> Bool {
    switch isSuperseded {
    case false?: return holderCount(of: wait.stamp) >= needed(for: wait)
    case true?: return true
    case nil where ancestry.lacksLineage:
      // We cannot tell yet. A notify may have brought our stamp without its lineage, which a datagram will supply.
      return false
    case nil:
      // We cannot tell whether the write survived. Give up once no lineage can reach back to the write.
      return latest.generation > wait.stamp.generation + Lineage.reach
    }
  }

  /// How many members hold this ancestor of our stamp, or a later one.
  func holderCount(of stamp: Stamp) -> Int { count(atLeast: stamp, in: safeStamps) }

  private func count(atLeast stamp: Stamp, in descendingStamps: [Stamp]) -> Int {
    descendingStamps.firstIndex { $0 < stamp } ?? descendingStamps.count
  }

  func hasCopy(_ member: MemberEntry, _ stamp: Stamp) -> Bool {
    guard let memberStamp = safeStamp(of: member) else { return false }
    return memberStamp >= stamp
  }

  /// The result for a waiting client. Copies are counted only if its write is among our ancestors.
  func receipt(for wait: CopyWaits.Wait, isSuperseded: Bool?, absent: AbsentMembers, _ context: Context) -> Receipt {
    let isKept = isSuperseded == false
    var copies = 0
    var unconfirmed: [MemberEntry] = []
    var laggingNames: [String] = []
    if isKept {
      copies = holderCount(of: wait.stamp)
      unconfirmed = unconfirmedMembers(wait, context)
      laggingNames = unconfirmed.map(\.name) + missingNames(wait, absent: absent, context)
    }
    // An agreed write is in the votes on a majority of the voters' disks, even before those voters count as copies.
    let onVotersDisks = context.settings.voters?.majority ?? 0
    let onDisk = max(count(atLeast: wait.stamp, in: storedStamps), onVotersDisks)
    let neededCopies = needed(for: wait)
    // A wait for all members leaves the latecomers out of the total too.
    let members = wait.goal == .all ? neededCopies : memberCount
    var receipt = Receipt(
      stamp: wait.stamp, copies: copies, onDisk: min(onDisk, copies), needed: neededCopies,
      members: members, behind: Array(laggingNames.prefix(CopyCount.maximumNames)),
      waited: context.time - wait.startedAt, isSuperseded: isSuperseded)
    receipt.unableToStore = unconfirmed.filter { disks.failed.contains($0.address) }.map(\.name)
    return receipt
  }

  private func hasConfirmed(_ member: MemberEntry, _ wait: CopyWaits.Wait, _ context: Context) -> Bool {
    if member.address == context.localAddress {
      guard let ownSafeStamp else { return false }
      return ownSafeStamp >= wait.stamp
    }
    guard hasCopy(member, wait.stamp) else { return false }
    return member.lifespan.contains(countedAt) || isLatecomer(member.lifespan, to: wait)
  }

  /// A few active members that are not known to hold this write.
  private func unconfirmedMembers(_ wait: CopyWaits.Wait, _ context: Context) -> [MemberEntry] {
    let members = (0..<context.members.count).lazy.map { context.members[$0] }
    let unconfirmed = members.filter { $0.isActive && !hasConfirmed($0, wait, context) }
    return Array(unconfirmed.prefix(CopyCount.maximumNames))
  }

  /// The names of the missing members, if they matter to this wait (see `Receipt.behind`).
  private func missingNames(_ wait: CopyWaits.Wait, absent: AbsentMembers, _ context: Context) -> [String] {
    let hasTooFewMembers = context.members.activeCount < needed(for: wait)
    guard hasTooFewMembers || wait.goal == .all else { return [] }
    return absent.missing(from: context.members, size: context.settings.size).names
  }

  /// How many members a receipt names. More would make its message too long to read.
  private static let maximumNames = 8
}
