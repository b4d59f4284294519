// IP networks: those that an operator names, and those of this machine's interfaces.

/// An IP network in CIDR notation, such as `10.0.0.0/8`.
package struct Subnet: Equatable, Sendable, CustomStringConvertible {
  package let base: Address
  private let length: Int

  /// Makes a subnet; nil if the address has fewer than `length` bits.
  package init?(_ base: Address, length: Int) {
    guard (0...base.bitWidth).contains(length) else { return nil }
    self.base = base
    self.length = length
  }

  /// The subnet of an address with this mask.
  init?(_ address: Address, mask: Address) {
    let length =
      address.isIPv4
      ? UInt32(truncatingIfNeeded: mask.low).nonzeroBitCount : mask.high.nonzeroBitCount + mask.low.nonzeroBitCount
    self.init(address, length: length)
  }

  package func contains(_ address: Address) -> Bool {
    guard address.isIPv4 == base.isIPv4 else { return false }
    // An IPv4 address is stored as `::ffff:a.b.c.d`, so all IPv4 addresses have their first 96 bits in common.
    let mappedPrefixLength = 128 - base.bitWidth
    return address.bitsInCommon(with: base) >= mappedPrefixLength + length
  }

  package var description: String { "\(base.host)/\(length)" }
}

extension Address {
  var bitWidth: Int { isIPv4 ? 32 : 128 }

  /// The length of the common prefix of two addresses, out of 128 bits.
  func bitsInCommon(with other: Address) -> Int {
    guard high == other.high else { return (high ^ other.high).leadingZeroBitCount }
    return UInt64.bitWidth + (low ^ other.low).leadingZeroBitCount
  }
}
