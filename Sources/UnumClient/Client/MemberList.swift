/// A node's view of its cluster: the answer to `/members`.
public struct MemberList: Decodable, Equatable, Sendable {
  /// The cluster's name.
  public let cluster: String
  /// What is wrong with the node without being an alarm, such as why it is not ready; nil if nothing is.
  public let warning: String?
  /// The node's HTTPS port; nil without TLS.
  package let httpsPort: UInt16?
  /// Every member that the node lists, itself included.
  public let members: [Member]
  /// The node's own stamp, with the time that its timer has left; nil while the node does not know the value.
  public let reading: Reading?
  /// The node's own stamp.
  package var stamp: Stamp? { reading?.stamp }
  /// How many writes the node has accepted since its start.
  package let sets: UInt64
  /// How many of the node's writes were overwritten by a concurrent write.
  package let overwrittenWrites: UInt64
  /// How many more of the node's writes may have been overwritten; the node cannot tell.
  package let unknownWrites: UInt64
  /// Lifeguard's local health score; 0 is healthy.
  package let localHealth: Int
  /// What the node knows about the voters; nil if the cluster has none.
  public let consensus: Consensus?

  private enum CodingKeys: String, CodingKey {
    case cluster, warning, members, sets, consensus
    case httpsPort = "https_port"
    case reading = "stamp"
    case overwrittenWrites = "overwritten_writes"
    case unknownWrites = "unknown_writes"
    case localHealth = "local_health"
  }

  /// The voters, as the node that answers sees them.
  public struct Consensus: Decodable, Equatable, Sendable {
    /// Each voter, in the order of their names.
    public let voters: [VoterStatus]
    /// The voters' names that more than one active member has.
    public let duplicated: [String]
    /// The proposer's name; nil without a quorum, and after a proposer has stopped until the next write.
    public let proposer: String?
    /// Why writes at this node would fail now, as the raw value of a `StoreError.Code`; nil if they should succeed.
    public let problem: String?
  }
}
