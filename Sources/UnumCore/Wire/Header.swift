// The first ten bytes of every datagram, which are the same in all versions and all clusters.
//
// A node that speaks another version, or belongs to another cluster, can say that much to us and we to it, and a node
// that knows why nobody answers need not believe that it is alone.

/// The clear header of a datagram. It never changes.
package struct Header: Equatable, Sendable {
  package var version: UInt8
  package var flags: UInt8
  /// The hash of the cluster's name (`Hash.of`).
  package var cluster: UInt64

  package init(version: UInt8 = Wire.version, flags: UInt8 = 0, cluster: UInt64) {
    self.version = version
    self.flags = flags
    self.cluster = cluster
  }

  /// Nil if the bytes are too few for a header.
  package init?(_ bytes: [UInt8]) {
    guard bytes.count >= Wire.headerSize else { return nil }
    version = bytes[0]
    flags = bytes[1]
    cluster = bytes.integer(at: 2)
  }

  /// The hash of the datagram that this answers; nil if these bytes are not such an answer.
  static func requestHash(answeredBy bytes: [UInt8]) -> UInt64? {
    guard bytes.count == Wire.foreignAnswerSize else { return nil }
    return bytes.integer(at: Wire.headerSize)
  }
}
