internal import UnumCore

/// The state that only datagrams can change, to check that a node learns nothing from a dropped one.
struct NodeSnapshot {
  private let stamp: Stamp
  private let memberCount: Int
  /// Counts of the node's own changes, which may be due at any event: accepted writes and retracted stamps.
  private let acceptedWrites: UInt64
  private let retractions: UInt64

  init(of node: Node) {
    stamp = node.replica.register.stamp
    memberCount = node.memberCount
    acceptedWrites = node.replica.ownWrites.accepted
    retractions = node.replica.register.retractions
  }

  /// Whether the node has gained a member, or a stamp that is neither its own change nor the end of a timed write.
  func hasLearnt(since before: NodeSnapshot) -> Bool {
    if memberCount > before.memberCount { return true }
    if stamp == before.stamp || stamp == before.stamp.end { return false }
    let isLocalChange = acceptedWrites != before.acceptedWrites || retractions != before.retractions
    return !isLocalChange
  }
}
