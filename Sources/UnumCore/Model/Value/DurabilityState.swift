// How durable a member's copy is. Each datagram says so, for clients that wait for copies.

/// Whether the stamp that a node shows is on the node's disk yet.
package enum DurabilityState: UInt8, Equatable, Sendable {
  /// The node has no disk.
  case inMemory
  /// The stamp is on its way to the node's disk.
  case storing
  /// The stamp is on the node's disk.
  case stored
}
