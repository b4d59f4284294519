// Warns when the cluster may have merged with another one of the same name.
//
// We contact a lost member's address for ever. If a node of another cluster gets that address, it answers, and its
// members follow within moments. Only the cluster's name could have prevented that, so we can merely tell the operator.
// When a partition heals, members follow too, but we know those.

/// Watches which members join after a lost member's address has answered.
struct ClusterMergeDetector: Equatable, Sendable {
  /// Until when this node is new, so that all members are new to it.
  private var settledAt = Instant.distantFuture
  private var answer: Address?
  private var until = Instant.distantFuture

  mutating func becameReady(at now: Instant) { settledAt = now + ClusterMergeDetector.settling }

  /// Records an answer at the address of a lost member that is not a seed.
  mutating func answered(at address: Address, at now: Instant) {
    guard settledAt <= now else { return }
    answer = address
    until = now + ClusterMergeDetector.window
  }

  /// Warns if the first member to arrive after such an answer is unknown: neither a lost member nor a seed.
  mutating func arrived(_ member: Address, isKnown: Bool, at now: Instant, into outbox: inout Outbox) {
    guard let answer, member != answer else { return }
    self.answer = nil
    if !isKnown, now < until { outbox.report(.unknownGroup(through: answer, member: member)) }
  }

  /// How long a ready node counts as new: time to meet the members, including lost ones that still run.
  private static let settling: Duration = .seconds(2)
  /// How long after an answer a newcomer causes a warning: time for two nodes to see that their lists differ, and to
  /// exchange them. With more, we would take more ordinary newcomers for another cluster.
  private static let window: Duration = .seconds(5)
}
