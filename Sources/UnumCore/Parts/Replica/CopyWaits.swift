// Clients that wait until other members hold their writes.
//
// Stamps only grow, so a member holds at least the last stamp that it sent, for as long as its process lives. We send a
// *round* of pings to the members that are behind. A ping carries our stamp, and its ack carries the member's. One
// round serves all waiting clients. A new write starts a round as soon as the rate limit allows, without waiting for
// the acks of the last round, so a client that writes in a loop hardly waits.
//
// A member counts as a copy in two cases:
//
// - It holds the write, or one written on top of it, and both are in our `Ancestry`.
// - It has answered a ping that we sent after the write, with the write's value and timer and no lesser stamp. So hosts
//   that write one value at once all succeed. The ping shows that the member had the value after our write. An equal
//   stamp alone shows nothing: its write may have been made and undone long ago, across a partition.
//
// A majority is counted from the size that the operator states. This is not consensus: a greater stamp may still win
// later. We also trust what members say about their copies.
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

struct CopyWaits: Sendable {
  fileprivate struct Wait: Sendable {
    var request: RequestID
    var write: TaggedStamp
    var isForced: Bool
    /// The latest write that is known to be this one or on top of it. We check it instead if the wait lasts so long
    /// that `Ancestry` has evicted this write.
    var descendant: TaggedStamp
    var goal: CopyGoal
    var startedAt: Instant
    var deadline: Instant
    /// The stamp with which each member first answered, if that stamp has the write's value but is not on top of it.
    var answers = MemberTable<Stamp>()

    var stamp: Stamp { write.stamp }

    /// Whether the write is our latest one, or led to it.
    func isAncestor(in ancestry: Ancestry) -> Bool {
      if let isAncestor = ancestry.contains(write) { return isAncestor }
      return ancestry.contains(descendant) == true
    }

    /// Whether the other stamp has the write's value and timer, and is no lesser.
    func isRepeated(by other: Stamp) -> Bool { other.hasSameContent(as: stamp) && other >= stamp }

    /// Whether a concurrent write has taken this write's place; nil if we cannot tell.
    func isSuperseded(in register: Register) -> Bool? {
      if isAncestor(in: register.ancestry) || isRepeated(by: register.latest.stamp) { return false }
      // Our stamp is on top of a repetition of the write. It may have come after the write, or long before.
      if register.ownWrites.isKept(write) { return nil }
      return register.ancestry.excludes(write, isForced: isForced) ? true : nil
    }
  }

  /// A stamp that members still have to confirm, and their copies so far.
  private typealias Demand = (stamp: Stamp, copies: CopyCount)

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

  /// Adds a client that waits until enough members hold this write. Returns false if there is no room.
  mutating func add(
    _ request: RequestID, for write: TaggedStamp, isForced: Bool, _ goal: CopyGoal, within timeout: Duration,
    at now: Instant, limit: Int
  ) -> Bool {
    guard waits.count < limit else { return false }
    waits.append(
      Wait(
        request: request, write: write, isForced: isForced, descendant: write, goal: goal, startedAt: now,
        deadline: now + timeout))
    earliestTimeout = min(earliestTimeout, now + timeout)
    checkAt = now
    if write.stamp != lastRoundStamp { nextRoundAt = min(nextRoundAt, nextRoundAllowedAt) }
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
    case .stored: disks.record(message.tagged, hash: Lineage.hash(of: message.tagged), of: message.sender)
    case .storing:
      // We learn only the stored stamp's generation and hash, not its value. Assuming the least value never overstates
      // what the disk has.
      if let stored = message.sender.stored {
        let leastWrite = TaggedStamp(Stamp(generation: stored.generation, value: .min))
        disks.record(leastWrite, hash: stored.hash, of: message.sender)
      }
    }
  }

  /// Records a member's ack for the waits that began before its ping, and whose writes it repeats.
  mutating func pingAnswered(by ack: Message, sentAt: Instant, _ ancestry: Ancestry) {
    for index in waits.indices where waits[index].startedAt <= sentAt && waits[index].isRepeated(by: ack.stamp) {
      let isOnTop = waits[index].isAncestor(in: ancestry) && ancestry.contains(ack.tagged) == true
      // Keep the first answer. In a stream of writes, a member's disk would never catch up with its latest one.
      guard !isOnTop, waits[index].answers[ack.sender] == nil else { continue }
      waits[index].answers.set(ack.stamp, for: ack.sender)
    }
  }

  /// Completes the waits whose writes are copied or overwritten, or whose time is up, and pings members for the rest.
  /// - Parameter onOwnDisk: the write on our own disk; nil if we have no disk.
  mutating func advance(
    _ register: Register, onOwnDisk: TaggedStamp?, absent: AbsentMembers, _ context: Context,
    using generator: inout Generator, into outbox: inout Outbox
  ) {
    checkAt = .distantFuture
    guard let oldest = waits.lazy.map(\.stamp).min() else { return }
    let ancestry = register.ancestry
    let countCopies = { [disks] (wait: Wait?, needsVotersDisks: Bool) in
      CopyCount(
        context, ancestry, disks, for: wait, needsVotersDisks: needsVotersDisks, onOwnDisk: onOwnDisk,
        oldest: wait?.stamp ?? oldest)
    }
    // Waits that depend only on the ancestry share these two counts.
    lazy var copiesWithVotersDisks = countCopies(nil, true)
    lazy var majorityCopies = countCopies(nil, false)
    var demands: [Demand] = []
    var greatestSharing: Stamp?
    waits = waits.compactMap { wait in
      var wait = wait
      let isAncestor = wait.isAncestor(in: ancestry)
      if isAncestor { wait.descendant = register.latest.tagged }
      let sharesCount = isAncestor && wait.answers.isEmpty
      let copies =
        switch (sharesCount, wait.goal.needsVotersDisks) {
        case (true, true): copiesWithVotersDisks
        case (true, false): majorityCopies
        case (false, let needsVotersDisks): countCopies(wait, needsVotersDisks)
        }
      if let receipt = copies.finalReceipt(for: wait, register, absent: absent, context) {
        outbox.emit(.complete(wait.request, .copied(receipt)))
        return nil
      }
      if sharesCount {
        greatestSharing = max(wait.stamp, greatestSharing ?? .minimum)
      } else {
        demands.append((wait.stamp, copies))
      }
      return wait
    }
    earliestTimeout = waits.map(\.deadline).min() ?? .distantFuture
    if waits.isEmpty { disks = StoredStamps() }
    guard nextRoundAt <= context.time else { return }
    if let greatestSharing {
      let strictestCopies = waits.contains(where: \.goal.needsVotersDisks) ? copiesWithVotersDisks : majorityCopies
      demands.append((greatestSharing, strictestCopies))
    }
    sendPings(for: demands, context, using: &generator, into: &outbox)
  }

  /// Pings members that are behind, and those that have not acked since a newcomer was listed.
  private mutating func sendPings(
    for demands: [Demand], _ context: Context, using generator: inout Generator, into outbox: inout Outbox
  ) {
    guard let (wanted, copies) = demands.max(by: { $0.stamp < $1.stamp }) else { return }
    let localAddress = context.localAddress
    let lagging = context.members.random(CopyWaits.maximumPingsPerRound, using: &generator) { member in
      // Suspects are pinged anyway, and must not use up the pings that others need.
      guard member.state == .alive, !member.isIndirectOnly, member.address != localAddress else { return false }
      return demands.contains { !$0.copies.hasCopy(member, $0.stamp) }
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
    return waits.contains { $0.goal.needsVotersDisks && !copies.hasCopy(member, $0.stamp) }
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

/// One value for each member. It is valid for one incarnation, because another process may hold something else.
private struct MemberTable<Value: Sendable>: Sendable {
  private struct Row: Sendable {
    let address: Address
    let incarnation: UInt64
    let value: Value
  }

  /// Sorted by address, because each datagram from a member needs a search.
  private var rows: [Row] = []

  var isEmpty: Bool { rows.isEmpty }

  subscript(member: MemberEntry) -> Value? { value(at: member.address, incarnation: member.incarnation) }

  subscript(sender: Message.Sender) -> Value? { value(at: sender.address, incarnation: sender.incarnation) }

  mutating func set(_ value: Value, for sender: Message.Sender) {
    let row = Row(address: sender.address, incarnation: sender.incarnation, value: value)
    let index = position(of: sender.address)
    if index < rows.count, rows[index].address == sender.address {
      rows[index] = row
    } else {
      rows.insert(row, at: index)
    }
  }

  private func value(at address: Address, incarnation: UInt64) -> Value? {
    let index = position(of: address)
    guard index < rows.count, rows[index].address == address, rows[index].incarnation == incarnation else { return nil }
    return rows[index].value
  }

  private func position(of address: Address) -> Int {
    BinarySearch.first(below: rows.count) { rows[$0].address >= address }
  }
}

/// The stamps that members are known to have on their disks.
private struct StoredStamps: Sendable {
  struct Copy: Sendable {
    var stored: TaggedStamp
    /// The hash of the write on its disk, which tells an ancestor of ours from a concurrent write.
    var hash: UInt16
  }

  private(set) var copies = MemberTable<Copy>()
  /// The members whose last ack reported a failed disk.
  private(set) var failed: [Address] = []

  private static let diskFailed = AlarmSet(kinds: [.diskFailed])

  mutating func record(_ alarms: AlarmSet, of member: Address) {
    if let index = failed.firstIndex(of: member) { failed.remove(at: index) }
    if alarms.contains(StoredStamps.diskFailed) { failed.append(member) }
  }

  mutating func record(_ stored: TaggedStamp, hash: UInt16, of sender: Message.Sender) {
    // Datagrams may be reordered, so keep the greatest write.
    if let known = copies[sender], stored <= known.stored { return }
    copies.set(Copy(stored: stored, hash: hash), for: sender)
  }
}

/// A snapshot of the members that count as copies: either of any of our ancestors, or of one awaited write.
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
  /// Whether the awaited writes are our ancestors, so that our later ancestors are on top of them.
  private let countsAncestors: Bool
  private let answers: MemberTable<Stamp>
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

  /// - Parameters:
  ///   - wait: the one wait to count for; nil to count for all waits that depend only on the ancestry.
  ///   - oldest: the least stamp for which a client waits.
  init(
    _ context: Context, _ ancestry: Ancestry, _ disks: StoredStamps, for wait: CopyWaits.Wait?,
    needsVotersDisks: Bool, onOwnDisk: TaggedStamp?, oldest: Stamp
  ) {
    self.ancestry = ancestry
    self.disks = disks
    countsAncestors = wait?.isAncestor(in: ancestry) ?? true
    answers = wait?.answers ?? MemberTable()
    configuredSize = context.settings.size ?? 0
    isLarge = context.isLarge
    memberCount = max(configuredSize, context.members.activeCount)
    majority = context.majority ?? context.settings.voters?.majority ?? .max
    if !needsVotersDisks, let voters = context.settings.voters { votersCountedInMemory = voters.names }
    if let onOwnDisk, !votersCountedInMemory.contains(context.identity.name) {
      // Our own copy counts once it is on the disk.
      if isCountedAncestor(Lineage.Ancestor(onOwnDisk)) || wait?.isRepeated(by: onOwnDisk.stamp) == true {
        ownSafeStamp = onOwnDisk.stamp
        storedStamps = [onOwnDisk.stamp]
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

  /// The stamp that a member holds safely; nil if that is unknown, or is no copy.
  private func safeStamp(of member: MemberEntry) -> Stamp? {
    guard let (stamp, name) = safeWrite(of: member) else { return nil }
    if isCountedAncestor(name) { return stamp }
    guard let answer = answers[member], stamp >= answer else { return nil }
    return stamp
  }

  /// The write on a member's disk, or in its memory if that is enough; nil if that is unknown.
  private func safeWrite(of member: MemberEntry) -> (stamp: Stamp, name: Lineage.Ancestor)? {
    if countsInMemory(member) {
      guard let write = member.write else { return nil }
      return (write.stamp, Lineage.Ancestor(write))
    }
    guard let copy = disks.copies[member] else { return nil }
    return (copy.stored.stamp, Lineage.Ancestor(generation: copy.stored.stamp.generation, hash: copy.hash))
  }

  /// Whether this member joined a large cluster during a wait for all members. Such a member must hold the write, but
  /// need not have run at `countedAt`. Showing that would take a new ack from all other members. By then the next
  /// member may have joined, and the wait would never end.
  private func isLatecomer(_ lifespan: Lifespan, to wait: CopyWaits.Wait) -> Bool {
    isLarge && wait.goal == .all && lifespan.start > wait.startedAt
  }

  private func isCountedAncestor(_ write: Lineage.Ancestor) -> Bool {
    countsAncestors && ancestry.contains(write) == true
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

  /// The receipt of a wait that is over; nil if the wait goes on.
  func finalReceipt(for wait: CopyWaits.Wait, _ register: Register, absent: AbsentMembers, _ context: Context)
    -> Receipt?
  {
    let isSuperseded = wait.isSuperseded(in: register)
    guard ends(wait, isSuperseded: isSuperseded) || wait.deadline <= context.time else { return nil }
    return receipt(for: wait, isSuperseded: isSuperseded, absent: absent, context)
  }

  /// Whether a wait has its result, so that it need not last until its timeout.
  private func ends(_ wait: CopyWaits.Wait, isSuperseded: Bool?) -> Bool {
    switch isSuperseded {
    case false?: holderCount(of: wait.stamp) >= needed(for: wait)
    case true?: true
    // A notify may have brought our stamp without its lineage, which a datagram will supply.
    case nil: !ancestry.lacksLineage
    }
  }

  /// How many members count as copies of this stamp.
  func holderCount(of stamp: Stamp) -> Int { count(atLeast: stamp, in: safeStamps) }

  private func count(atLeast stamp: Stamp, in descendingStamps: [Stamp]) -> Int {
    descendingStamps.firstIndex { $0 < stamp } ?? descendingStamps.count
  }

  func hasCopy(_ member: MemberEntry, _ stamp: Stamp) -> Bool {
    guard let memberStamp = safeStamp(of: member) else { return false }
    return memberStamp >= stamp
  }

  /// The result for a waiting client. Copies are counted only if its write is not superseded.
  private func receipt(for wait: CopyWaits.Wait, isSuperseded: Bool?, absent: AbsentMembers, _ context: Context)
    -> Receipt
  {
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
