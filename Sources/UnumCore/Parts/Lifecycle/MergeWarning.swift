// Notices when the cluster may have merged with another one of the same name.
//
// We contact a lost member's address for ever. If a node of another cluster gets that address, it answers, and its
// members follow within moments. Only the cluster's name could have prevented that, so we can merely tell the operator.
// When a partition heals, members follow too, but we know those.

/// Watches which members join after a lost member's address has answered.
struct MergeWarning: Equatable, Sendable {
  /// Before this time the node is new, and all members are new to it.
  private var settledAt = Instant.distantFuture
  private var answer: Address?
  private var until = Instant.distantFuture

  mutating func becameReady(at now: Instant) { settledAt = now + MergeWarning.settling }

  /// Somebody has answered at the address of a lost member, which is not a seed's.
  mutating func answered(at address: Address, at now: Instant) {
    guard settledAt <= now else { return }
    answer = address
    until = now + MergeWarning.window
  }

  /// A member has become active. The first one after an answer shows whose group that is.
  /// - Parameter isKnown: whether it is a lost member or a seed.
  mutating func arrived(_ member: Address, isKnown: Bool, at now: Instant, into outbox: inout Outbox) {
    guard let answer, member != answer else { return }
    self.answer = nil
    if !isKnown, now < until { outbox.report(.unknownGroup(through: answer, member: member)) }
  }

  /// Time for a joining node to meet the members, including lost ones that still run.
  private static let settling: Duration = .seconds(2)
  /// Time for two nodes to see that their lists differ, and to exchange them. With more, we would take more ordinary
  /// newcomers for another cluster.
  private static let window: Duration = .seconds(5)
}
