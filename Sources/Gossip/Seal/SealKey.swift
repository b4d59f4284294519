// The keys of a cluster, as far as a seal needs to know them. Whoever has one may read and send datagrams.
//
// The core imports nothing, so it has no cipher: the agent brings a real one, and the simulation a toy. Everything else about
// seals is here, so that trials run the same code as a node: which key seals, what is refused, and what came before. Rejected: a
// model of it in the simulation, which would show that the model is right.

/// A key of the cluster, with the cipher that it is for.
package protocol SealKey: Equatable, Sendable {
  /// Tells it from others, and gives nothing of it away.
  var id: KeyID { get }

  /// Derives the key of a process. Without this key nobody can.
  /// - Parameter cluster: the hash of the cluster's name.
  func processKey(cluster: UInt64, boot: BootID) -> any ProcessKey
}

/// The key of one process, with which that process alone seals. It is not an associated type of `SealKey`, because the compiler does
/// not specialise across targets, and each datagram would pay for looking up the layout of its sender's entry.
package protocol ProcessKey: Sendable {
  /// Encrypts a body and authenticates it together with the header.
  /// - Parameter datagram: the header, which ends in a nonce that this key has never had. The encrypted body and a tag are appended.
  /// - Returns: false if the cipher fails.
  func seal(_ body: ArraySlice<UInt8>, into datagram: inout [UInt8]) -> Bool

  /// Appends the decrypted body of a sealed datagram, which has at least `SealedDatagram.leastSize` bytes.
  /// - Returns: false if the tag says that somebody else sealed it, or changed something.
  func open(_ datagram: [UInt8], into plain: inout [UInt8]) -> Bool
}

/// A random number that a process draws when it starts.
package struct BootID: Comparable, Sendable {
  package let high: UInt64
  package let low: UInt64

  package init(high: UInt64, low: UInt64) { (self.high, self.low) = (high, low) }

  package static func < (one: BootID, other: BootID) -> Bool { (one.high, one.low) < (other.high, other.low) }
}

/// Whether datagrams are sealed. A cluster gets its first key by going through these from the last to the first.
package enum SealMode: String, CaseIterable, Sendable {
  /// All datagrams are sealed, and others are dropped.
  case require = "require"
  /// This node seals what it sends, and takes both kinds.
  case prefer = "prefer"
  /// This node sends plain datagrams, and takes both kinds.
  case accept = "accept"
}

/// The keys of one node.
package struct KeyRing<Key: SealKey>: Equatable, Sendable {
  /// Never empty. The first one seals, and each of them opens.
  package let keys: [Key]
  package let mode: SealMode
  /// Their names, which every datagram is compared with.
  private let ids: [KeyID]

  /// Nil without a key.
  package init?(_ keys: [Key], mode: SealMode = .require) {
    guard !keys.isEmpty else { return nil }
    (self.keys, self.mode, ids) = (keys, mode, keys.map(\.id))
  }

  /// The key that seals.
  package var first: Key { keys[0] }
  var firstID: KeyID { ids[0] }

  func contains(_ id: KeyID) -> Bool { ids.contains(id) }

  subscript(id: KeyID) -> Key? { ids.firstIndex(of: id).map { keys[$0] } }
}
