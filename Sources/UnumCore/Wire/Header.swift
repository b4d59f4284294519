// The first ten bytes of every datagram, which have the same layout in all versions and all clusters. So nodes of
// different versions or clusters can tell why they do not understand each other, and neither believes that it is alone.

/// The unencrypted header of a datagram.
package struct Header: Equatable, Sendable {
  package var version: UInt8
  package var flags: UInt8
  /// The hash of `Settings.clusterIdentity`.
  package var cluster: UInt64

  static let versionOffset = 0
  static let flagsOffset = 1
  static let clusterOffset = 2

  package init(version: UInt8 = Wire.version, flags: UInt8 = 0, cluster: UInt64) {
    self.version = version
    self.flags = flags
    self.cluster = cluster
  }

  package init?(_ bytes: [UInt8]) {
    guard bytes.count >= Wire.headerSize else { return nil }
    version = bytes[Header.versionOffset]
    flags = bytes[Header.flagsOffset]
    cluster = bytes.integer(at: Header.clusterOffset)
  }

  /// Reads the request's hash from an incompatible node's response (see `response(to:)`); nil for any other datagram.
  static func requestHash(inResponse bytes: [UInt8]) -> UInt64? {
    guard bytes.count == Wire.incompatibleResponseSize else { return nil }
    return bytes.integer(at: Wire.headerSize)
  }
}
