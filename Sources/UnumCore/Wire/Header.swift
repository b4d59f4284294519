// The first ten bytes of every datagram, which have the same layout in all versions and all clusters. So nodes of
// different versions or clusters can tell why they do not understand each other, and neither believes that it is alone.

/// The clear header of a datagram.
package struct Header: Equatable, Sendable {
  package var version: UInt8
  package var flags: UInt8
  /// The hash of `Settings.clusterIdentity`.
  package var cluster: UInt64

  package init(version: UInt8 = Wire.version, flags: UInt8 = 0, cluster: UInt64) {
    self.version = version
    self.flags = flags
    self.cluster = cluster
  }

  package init?(_ bytes: [UInt8]) {
    guard bytes.count >= Wire.headerSize else { return nil }
    version = bytes[0]
    flags = bytes[1]
    cluster = bytes.integer(at: 2)
  }

  /// The hash of the datagram that these bytes answer; nil unless they were made by `answer(to:)`.
  static func requestHash(answeredBy bytes: [UInt8]) -> UInt64? {
    guard bytes.count == Wire.foreignAnswerSize else { return nil }
    return bytes.integer(at: Wire.headerSize)
  }
}
