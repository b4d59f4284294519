// Counts the members that hold a write, for the clients in `CopyWaits`.
//
// A node that changes its address is listed at two addresses for a while, and must not count twice. So we count only
// members that are known to have run at one common instant (see `Lifespan`). A newcomer thus adds to the count only
// after the other members have acked again, which shows that they ran alongside it.

/// A snapshot of the members that count as copies.
struct CopyCount {
  /// An active peer that safely holds an awaited stamp or a later one. *Safely* means on its disk, if that is needed.
  private struct Holder {
    var address: Address
    var stamp: Stamp
    var isStored: Bool
    var isSuspect: Bool
    var lifespan: Lifespan
  }

  let total: NodeTotal
  /// `Int.max`, which no count reaches, if the cluster has neither a size nor voters.
  private let majority: Int
  private let reports: MemberReports
  private let ownWatches: WatchProgress
  /// The names of the voters, if their copies count before they are on disk; otherwise empty.
  private var votersCountedInMemory: [String] = []
  private let configuredSize: Int
  private let isLarge: Bool
  private var holders: [Holder] = []
  /// Only the holders that ran at this instant are counted.
  private var countedAt = Instant.distantFuture
  /// The holders that are not known to have run at that instant.
  private var uncounted: [Holder] = []
  /// The stamp that we hold safely.
  private let ownSafeStamp: Stamp
  /// The stamps that members, including us, hold safely, greatest first.
  private var safeStamps: [Stamp] = []
  /// The safe stamps that are on a disk.
  private var storedStamps: [Stamp] = []

  /// - Parameter oldest: the least stamp for which a client waits.
  init(
    _ context: Context, _ reports: MemberReports, _ total: NodeTotal, needsVotersDisks: Bool, onOwnDisk: Stamp?,
    ownWatches: WatchProgress, oldest: Stamp
  ) {
    self.reports = reports
    self.ownWatches = ownWatches
    configuredSize = context.settings.size ?? 0
    isLarge = context.isLarge
    self.total = total
    majority = context.majority ?? context.settings.voters?.majority ?? .max
    if !needsVotersDisks, let voters = context.settings.voters { votersCountedInMemory = voters.names }
    if let onOwnDisk, !votersCountedInMemory.contains(context.identity.name) {
      // Our own copy counts once it is on the disk.
      ownSafeStamp = onOwnDisk
      storedStamps = [onOwnDisk]
    } else {
      // In memory, we count as a copy of every write. The greatest possible stamp has that effect.
      ownSafeStamp = Stamp(generation: .max, value: .max)
    }
    safeStamps = [ownSafeStamp]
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

  /// The stamp on a member's disk, or in its memory if that is enough; nil if that is unknown.
  private func safeStamp(of member: MemberEntry) -> Stamp? {
    if total.awaitsCount(of: member) { return nil }
    return countsInMemory(member) ? member.stamp : reports.stored[member]
  }

  /// Whether this member joined a large cluster during a wait for all members. Such a member must hold the write, but
  /// need not have run at `countedAt`. Showing that would take a new ack from all other members. By then the next
  /// member may have joined, and the wait would never end.
  private func isLatecomer(_ lifespan: Lifespan, to wait: CopyWaits.Wait) -> Bool {
    isLarge && wait.goal == .all && lifespan.start > wait.startedAt
  }

  private func needed(for wait: CopyWaits.Wait) -> Int {
    switch wait.goal {
    case .majority: return majority
    case .all:
      // Latecomers that hold the write are not counted as copies, so we do not require them either.
      let latecomers = uncounted.count { $0.stamp >= wait.stamp && isLatecomer($0.lifespan, to: wait) }
      return max(configuredSize, total.count - latecomers)
    case .count(let count): return count
    }
  }

  /// The receipt of a wait that is over; nil if the wait goes on.
  /// - Parameter isSuperseded: whether an earlier write has replaced the awaited one; nil until we learn an age.
  func finalReceipt(for wait: CopyWaits.Wait, isSuperseded: Bool?, absent: AbsentMembers, _ context: Context)
    -> Receipt?
  {
    let isCopied = isSuperseded == false && holderCount(of: wait.stamp) >= needed(for: wait)
    let isApplied = isCopied && membersWithWatchBehind(wait, context).isEmpty
    guard isApplied || isSuperseded == true || wait.deadline <= context.time else { return nil }
    return receipt(for: wait, isSuperseded: isSuperseded, absent: absent, context)
  }

  /// The members that hold the write of a wait for all, while an expected watch of theirs has not applied it.
  private func membersWithWatchBehind(_ wait: CopyWaits.Wait, _ context: Context) -> [MemberEntry] {
    guard wait.goal == .all else { return [] }
    return (0..<context.members.count).lazy.map { context.members[$0] }.filter { member in
      if member.address == context.localAddress { return !ownWatches.covers(wait.stamp) && ownSafeStamp >= wait.stamp }
      guard member.isActive, !reports.watchProgress(of: member).covers(wait.stamp) else { return false }
      return hasConfirmed(member, wait, context)
    }
  }

  /// How many members count as copies of this stamp.
  private func holderCount(of stamp: Stamp) -> Int { count(atLeast: stamp, in: safeStamps) }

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
    var watchBehind: [String] = []
    var laggingNames: [String] = []
    if isKept {
      watchBehind = membersWithWatchBehind(wait, context).map(\.name)
      copies = max(holderCount(of: wait.stamp) - watchBehind.count, 0)
      unconfirmed = unconfirmedMembers(wait, context)
      laggingNames = unconfirmed.map(\.name) + watchBehind + missingNames(wait, absent: absent, context)
    }
    // An agreed write is in the votes on a majority of the voters' disks, even before those voters count as copies.
    let onVotersDisks = context.settings.voters?.majority ?? 0
    let onDisk = max(count(atLeast: wait.stamp, in: storedStamps), onVotersDisks)
    let neededCopies = needed(for: wait)
    // A wait for all members leaves the latecomers out of the total too.
    let members = wait.goal == .all ? neededCopies : total.count
    var receipt = Receipt(
      stamp: wait.write, copies: copies, onDisk: min(onDisk, copies), needed: neededCopies,
      members: members, behind: Array(laggingNames.prefix(CopyCount.maximumNames)),
      waited: context.time - wait.startedAt, isSuperseded: isSuperseded)
    receipt.unableToStore = unconfirmed.filter { reports.failedDisks.contains($0.address) }.map(\.name)
    receipt.withWatchBehind = Array(watchBehind.prefix(CopyCount.maximumNames))
    return receipt
  }

  private func hasConfirmed(_ member: MemberEntry, _ wait: CopyWaits.Wait, _ context: Context) -> Bool {
    if member.address == context.localAddress { return ownSafeStamp >= wait.stamp }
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
    return absent.missing(from: context.members, size: context.settings.size, at: context.time).names
  }

  /// How many members a receipt names. More would make its message too long to read.
  private static let maximumNames = 8
}
