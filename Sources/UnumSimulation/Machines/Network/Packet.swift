internal import UnumCore

/// A datagram on its way to a node.
struct Packet {
  var bytes: [UInt8]
  var source: Address
  /// When the datagram was sent, less the time that its stamp had spent in earlier datagrams since it was written. Nil
  /// if no chain of datagrams leads back to the write. Only the rules see this (see `TransitTimes`).
  var transitStart: Instant?
}
