// Makes the `NodeCount` for this node's acks. It spares a long member list most searches for missing members: one for
// each ack would take quadratic time after a partition.

struct NodeCounter: Sendable {
  /// The last search's counts.
  private var last: (active: Int, missing: Int) = (0, 0)
  private var nextSearchAt = Instant(microseconds: 0)

  /// How often a long list is searched: about as long as a death takes to be noticed.
  private static let searchInterval: Duration = .seconds(1)

  mutating func current(_ absent: AbsentMembers, _ context: Context) -> NodeCount {
    guard context.settings.size == nil else { return .unstated }
    let activeCount = context.members.activeCount
    if context.members.count <= context.settings.smallCluster || nextSearchAt <= context.time {
      last = (activeCount, absent.missingCount(in: context.members, at: context.time))
      nextSearchAt = context.time + NodeCounter.searchInterval
    }
    // A member that has gone since the search may be dead, so it still counts.
    return NodeCount(active: max(activeCount, last.active), missing: last.missing)
  }
}
