// Keeps the `NodeCount` for this node's acks. A long member list is searched for missing members only once a second,
// because a search after each change would take quadratic time when a partition heals.

struct NodeCounter: Sendable {
  private(set) var count = NodeCount.unstated
  /// The list's `changeCount` at the last update.
  private var changeCount = 0
  /// The last search's counts.
  private var last: (active: Int, missing: Int) = (0, 0)
  private var nextSearchAt = Instant(microseconds: 0)

  /// How long a search holds for a long list, or an unchanged one: about as long as a death takes to be noticed.
  private static let searchInterval: Duration = .seconds(1)

  @inline(__always)
  func isOutdated(_ context: Context) -> Bool {
    changeCount != context.members.changeCount || nextSearchAt <= context.time
  }

  mutating func update(_ absent: AbsentMembers, _ context: Context) {
    guard context.settings.size == nil else { return }
    changeCount = context.members.changeCount
    let activeCount = context.members.activeCount
    if context.members.count <= context.settings.smallCluster || nextSearchAt <= context.time {
      last = (activeCount, absent.missingCount(in: context.members, at: context.time))
      nextSearchAt = context.time + NodeCounter.searchInterval
    }
    // A member that has gone since the search may be dead, so it still counts.
    count = NodeCount(active: max(activeCount, last.active), missing: last.missing)
  }
}
