// What an operator may say about the address to advertise. The image has no shell to work out an IP address, so an
// interface, a network or a host name will do as well.

package import UnumCore

/// Where peers reach a node. Port 0 stands for the bound port.
package enum GivenAddress: Equatable, Sendable {
  case literal(Address)
  /// The machine's address in this network, whichever that is at the time.
  case network(Subnet, port: UInt16)
  /// The address of the interface with this name, whichever that is at the time. If there is no such interface, it is
  /// a host name, which is looked up once.
  case name(HostPort)
}

/// The addresses that begin with the same bits, such as `10.0.0.0/8`.
package struct Subnet: Equatable, Sendable, CustomStringConvertible {
  package let base: Address
  private let length: Int

  /// Nil if the address does not have that many bits.
  package init?(_ base: Address, length: Int) {
    guard (0...(base.isIPv4 ? 32 : 128)).contains(length) else { return nil }
    (self.base, self.length) = (base, length)
  }

  package func contains(_ address: Address) -> Bool {
    address.isIPv4 == base.isIPv4 && address.bitsInCommon(with: base) >= length + (base.isIPv4 ? 96 : 0)
  }

  package var description: String { "\(base.host)/\(length)" }
}

extension Address {
  /// How many leading bits of the 128 are the same.
  func bitsInCommon(with other: Address) -> Int {
    high == other.high ? 64 + (low ^ other.low).leadingZeroBitCount : (high ^ other.high).leadingZeroBitCount
  }
}
