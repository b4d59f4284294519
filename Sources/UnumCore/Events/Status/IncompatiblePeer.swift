// Why a node cannot learn a value that others may hold.

/// A node from which we cannot learn the value, although it may hold it or know a node that does.
package struct IncompatiblePeer: Equatable, Sendable {
  package enum Why: Equatable, Sendable {
    /// A seed that speaks this other version of the protocol.
    case version(UInt8)
    /// A seed that belongs to a cluster with another name.
    case cluster
    /// A seed that encrypts its datagrams with a key that we do not have.
    case otherKey
    /// A seed that does not encrypt its datagrams, although we require that.
    case noKey
    /// A member that is held back itself, because it cannot understand one of its seeds.
    case heldBack
  }

  package var why: Why
  package var node: Address

  package init(_ why: Why, _ node: Address) {
    self.why = why
    self.node = node
  }

  /// Classifies the sender of a header; nil if it has our version and this cluster hash.
  init?(_ header: Header, from node: Address, to cluster: UInt64) {
    guard header.version != Wire.version || header.cluster != cluster else { return nil }
    self.init(header.version != Wire.version ? .version(header.version) : .cluster, node)
  }
}
