// Reads a few fields of a datagram without decoding it, for code that looks at every datagram, such as a trace.

/// A few fields of a datagram, at their fixed offsets. Only its length is checked: it may be arbitrary bytes.
package struct DatagramPreview: Sendable {
  /// The message's kind; nil if this version does not know it.
  package let kind: Message.Kind?
  package let isAuthoritative: Bool
  package let incarnation: UInt64
  package let stamp: Stamp
  package let cookie: UInt64
  /// The sender's address; nil if this version does not know its address family.
  package let sender: Address?

  /// Reads the fields; nil if the datagram is too short to name a sender.
  package init?(_ bytes: [UInt8]) {
    guard bytes.count >= Wire.addressOffset + 7 else { return nil }
    kind = Message.Kind(rawValue: bytes[Wire.kindOffset])
    isAuthoritative = bytes[Wire.flagsOffset] & Wire.authoritativeFlag != 0
    incarnation = bytes.integer(at: Wire.incarnationOffset)
    cookie = bytes.integer(at: Wire.cookieOffset)
    sender = DatagramPreview.address(bytes, at: Wire.addressOffset)
    let generation = bytes.integer(at: Wire.stampOffset)
    var rest = WireDecoder(bytes, from: Wire.addressOffset + (sender.map(Wire.size) ?? 0), to: bytes.count)
    stamp = Stamp(
      generation: generation & ~Wire.timedBit, value: Int64(bitPattern: bytes.integer(at: Wire.stampOffset + 8)),
      timer: try? rest.timer(announcedBy: generation))
  }

  private static func address(_ bytes: [UInt8], at offset: Int) -> Address? {
    func port(at offset: Int) -> UInt16 { UInt16(truncatingIfNeeded: bytes.integer(at: offset, size: 2)) }
    switch bytes[offset] {
    case 4:
      let ipv4 = UInt32(truncatingIfNeeded: bytes.integer(at: offset + 1, size: 4))
      return Address(ipv4: ipv4, port: port(at: offset + 5))
    case 6 where bytes.count >= offset + 19:
      return Address(
        high: bytes.integer(at: offset + 1), low: bytes.integer(at: offset + 9),
        port: port(at: offset + 17))
    default: return nil
    }
  }
}
