/// The greatest stamp that a client has seen. A client that starts with this session never reads an older value.
///
/// A node merges this stamp before it answers. So a cluster that has started over under the same name gets the old
/// value back. A cluster with another name refuses the request, and one with voters never merges a client's stamp.
public struct ClusterSession: Codable, Equatable, Sendable {
  /// The greatest stamp seen.
  public var stamp: Stamp
  /// The name of the cluster that the stamp came from.
  public var cluster: String

  /// Makes a session from a stamp and the name of its cluster.
  public init(stamp: Stamp, cluster: String) {
    self.stamp = stamp
    self.cluster = cluster
  }
}
