internal import UnumCore

/// The state that only datagrams can change, to check that a node learns nothing from a dropped one.
struct NodeSnapshot {
  private let stamp: Stamp
  private let members: Int
  /// Counts of the node's own changes, which may be due at any event: accepted writes and retracted stamps.
  private let own: [UInt64]

  init(of node: Node) {
    stamp = node.replica.register.stamp
    members = node.memberCount
    own = [node.replica.register.ownWrites.accepted, node.replica.register.retractions]
  }

  /// Whether the node has gained a member, or a stamp that is neither its own change nor the end of a timed write.
  func hasLearnt(since before: NodeSnapshot) -> Bool {
    members > before.members || stamp != before.stamp && stamp != before.stamp.end && own == before.own
  }
}
