// The keys of a cluster, as far as `Encryption` needs to know them. Anybody who has one may read and send datagrams.
//
// The core has no cipher: the agent supplies a real one, and the simulation a toy. Everything else about encryption is
// in the core, so that the simulation runs the same code as a node.

/// A key of the cluster, with the cipher that it is for.
package protocol EncryptionKey: Equatable, Sendable {
  /// The key's public name, which distinguishes it from others and reveals nothing about it.
  var id: KeyID { get }

  /// Derives the key of a process. Nobody can do that without this key.
  /// - Parameter cluster: the hash of the cluster's name.
  func processKey(cluster: UInt64, boot: BootID) -> any ProcessKey
}

/// The key that one process encrypts with. It is not an associated type of `EncryptionKey`, because the compiler does
/// not specialise generics across targets, and each datagram would pay for a run-time look-up of the type's layout.
package protocol ProcessKey: Sendable {
  /// Appends the encrypted body and a tag that also covers the header; false if the cipher fails.
  /// - Parameter datagram: the header, which ends in a nonce that was never used with this key.
  func encrypt(_ body: ArraySlice<UInt8>, into datagram: inout [UInt8]) -> Bool

  /// Appends the decrypted body of an encrypted datagram, which has at least `EncryptedDatagram.minimumSize` bytes.
  /// - Returns: false if the tag says that somebody else encrypted it, or changed something.
  func decrypt(_ datagram: [UInt8], into plain: inout [UInt8]) -> Bool
}

/// A random number that a process draws when it starts.
package struct BootID: Comparable, Sendable {
  package let high: UInt64
  package let low: UInt64

  package init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  package static func < (one: BootID, other: BootID) -> Bool { (one.high, one.low) < (other.high, other.low) }
}

/// Whether datagrams are encrypted. A cluster gets its first key by going from `accept` to `prefer` to `require`.
@nonexhaustive public enum EncryptionMode: String, CaseIterable, Sendable {
  /// All datagrams are encrypted, and plain ones are dropped.
  case require = "require"
  /// This node encrypts what it sends, and accepts both kinds.
  case prefer = "prefer"
  /// This node sends plain datagrams, and accepts both kinds.
  case accept = "accept"
}

/// The keys of one node.
package struct KeyRing<Key: EncryptionKey>: Equatable, Sendable {
  /// At least one key. The first one encrypts, and each of them decrypts.
  package let keys: [Key]
  package let mode: EncryptionMode
  /// The keys' names, cached because every datagram is compared with them.
  private let ids: [KeyID]

  package init?(_ keys: [Key], mode: EncryptionMode = .require) {
    guard !keys.isEmpty else { return nil }
    self.keys = keys
    self.mode = mode
    ids = keys.map(\.id)
  }

  /// The key that encrypts.
  package var first: Key { keys[0] }
  var firstID: KeyID { ids[0] }

  func contains(_ id: KeyID) -> Bool { ids.contains(id) }

  subscript(id: KeyID) -> Key? { ids.firstIndex(of: id).map { keys[$0] } }
}
