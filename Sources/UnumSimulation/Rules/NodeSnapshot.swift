// Whether a node learnt something from a datagram that failed to decrypt or was otherwise rejected.

internal import UnumCore

/// The state that only datagrams can change, compared before and after an event.
struct NodeSnapshot {
  private let stamp: Stamp
  private let members: Int
  /// Changes that the node causes itself: clients' writes that waited, and stamps that it gave up because of its clock.
  /// Both may be due at any event.
  private let own: [UInt64]

  init(of node: Node) {
    stamp = node.replica.register.stamp
    members = node.memberCount
    own = [node.replica.register.ownWrites.accepted, node.replica.register.retractions]
  }

  /// Time alone adds no member, and changes no stamp except for the node's own reasons and the end of a timed write.
  func hasLearnt(since before: NodeSnapshot) -> Bool {
    members > before.members || stamp != before.stamp && stamp != before.stamp.end && own == before.own
  }
}
