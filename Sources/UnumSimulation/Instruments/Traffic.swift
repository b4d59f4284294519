/// Datagrams that were sent, and the bytes in them.
package struct Traffic: Equatable, Sendable {
  package var datagrams: Int
  /// The bytes without headers.
  package var bytes: Int

  package init(datagrams: Int = 0, bytes: Int = 0) {
    self.datagrams = datagrams
    self.bytes = bytes
  }

  /// Traffic per second, per node or per write.
  package struct Rate: Equatable, Sendable {
    package var packets = 0.0
    /// The bytes with headers, because a network carries those too.
    package var bytes = 0.0
  }

  /// The headers of a datagram: 14 bytes of Ethernet, 20 of IPv4, 8 of UDP.
  private static let headerSize = 42

  mutating func add(bytes: Int) {
    datagrams += 1
    self.bytes += bytes
  }

  /// This traffic, divided by a number of seconds, nodes or both.
  package func divided(by divisor: Double) -> Rate {
    Rate(packets: Double(datagrams) / divisor, bytes: Double(bytes + Traffic.headerSize * datagrams) / divisor)
  }

  static func + (one: Traffic, other: Traffic) -> Traffic {
    Traffic(datagrams: one.datagrams + other.datagrams, bytes: one.bytes + other.bytes)
  }

  package static func - (later: Traffic, earlier: Traffic) -> Traffic {
    Traffic(datagrams: later.datagrams - earlier.datagrams, bytes: later.bytes - earlier.bytes)
  }
}
