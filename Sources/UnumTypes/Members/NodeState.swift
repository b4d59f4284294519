// The node's state as applications and clients see it.

/// Whether a node's value can be trusted.
///
/// Over HTTP, in `Unum-State`, a node says only `ready`, `alone` or `unready`, and one that drains keeps its last
/// state.
public enum NodeState: String, Codable, Sendable {
  /// It is waiting to hear the cluster's value, usually for milliseconds.
  case starting
  /// It has the cluster's value, or is the first node. A voter with a new disk may still be waiting for its seat.
  case ready
  /// It is ready, but cut off: it knows of other nodes, and none is active. Its value may be out of date.
  case alone
  /// It refuses writes, and may not have the cluster's value.
  case unready
  /// It is stopping, or has stopped.
  case leaving
}
