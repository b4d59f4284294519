// Warns when the cluster may have merged with another one of the same name.
//
// We contact a lost member's address for ever. If a node of another cluster gets that address, it acks, and that
// cluster's members join ours within moments. Only distinct cluster names prevent such a merge, so we can merely tell
// the operator. A healing partition looks similar, but there the arriving members are known to us.

/// Watches which members join after an ack from a lost member's address.
struct ClusterMergeDetector: Sendable {
  /// When warnings begin. Before that, this node has only just started, and every member is unknown to it.
  private var settledAt = Instant.distantFuture
  /// The address of the lost member that acked most recently. It is cleared when another member arrives.
  private var ackedAddress: Address?
  private var windowEnd = Instant.distantFuture

  mutating func becameReady(at now: Instant) { settledAt = now + ClusterMergeDetector.settlingTime }

  /// Records an ack from the address of a lost member that is not a seed.
  mutating func ackReceived(from address: Address, at now: Instant) {
    guard settledAt <= now else { return }
    ackedAddress = address
    windowEnd = now + ClusterMergeDetector.window
  }

  /// Warns if the first member to arrive after such an ack is unknown: neither a lost member nor a seed.
  mutating func memberArrived(_ member: Address, isKnown: Bool, at now: Instant, into outbox: inout Outbox) {
    guard let ackedAddress, member != ackedAddress else { return }
    self.ackedAddress = nil
    if !isKnown, now < windowEnd { outbox.report(.unknownGroup(through: ackedAddress, member: member)) }
  }

  /// How long a ready node counts as new: time to meet the members, including lost ones that still run.
  private static let settlingTime: Duration = .seconds(2)
  /// How long after an ack a newcomer causes a warning: time for two nodes to see that their lists differ, and to
  /// exchange them. A longer window would mistake more ordinary newcomers for another cluster.
  private static let window: Duration = .seconds(5)
}
