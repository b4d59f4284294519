// A node's readiness as applications and clients see it.

/// Whether a node's value can be trusted.
///
/// The HTTP header `Unum-State` has only the values `ready`, `cut_off` and `unready`. While a node drains its
/// connections, the header keeps the value that it had before.
@nonexhaustive public enum Readiness: String, Codable, Sendable {
  /// The node is waiting to hear the cluster's value, usually for milliseconds.
  case starting
  /// The node has the cluster's value, or is the first node. A voter with a new disk may still wait for its seat, and
  /// a node whose disk has failed refuses writes.
  case ready
  /// The node is ready, but cut off, so its value may be out of date.
  ///
  /// With voters, this means that no majority of the voters is active. With only a stated size, the active members are
  /// not a majority of that size. With neither, the node knows of other nodes, and none of them is active.
  case cutOff = "cut_off"
  /// The node refuses writes, and may not have the cluster's value.
  case unready
  /// The node is stopping, or has stopped.
  case leaving
}
