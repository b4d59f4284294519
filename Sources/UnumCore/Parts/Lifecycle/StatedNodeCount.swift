// How many nodes this node counts, as its acks say in a cluster without a size.
//
// A node that joins learns of no member that died before, and lists the others one by one. So its status and its waits
// for all take the greatest count that a member states. A node states only what it has seen itself: a count that was
// passed on would never expire.

struct StatedNodeCount: Sendable {
  private var missingCount = 0
  private var nextSearchAt = Instant(microseconds: 0)

  /// How often a large cluster's list is searched for missing members. A search for each ack would take quadratic time
  /// after a partition, and a death takes about this long to be noticed.
  private static let searchInterval: Duration = .seconds(1)

  /// The active and the missing members; 0 to state no count.
  mutating func current(_ absent: AbsentMembers, _ context: Context) -> Int {
    guard context.settings.size == nil else { return 0 }
    if !context.isLarge || nextSearchAt <= context.time {
      missingCount = absent.missingCount(in: context.members, at: context.time)
      nextSearchAt = context.time + StatedNodeCount.searchInterval
    }
    // In a large cluster, some member has nearly always heard of a newcomer that the receiver is still to ping.
    if context.isLarge, missingCount == 0 { return 0 }
    return context.members.activeCount + missingCount
  }
}
