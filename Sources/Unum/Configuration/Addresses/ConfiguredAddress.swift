// The forms in which an operator can configure the advertised address. The container image has no shell to work out an
// IP address, so an interface, a network or a host name will do as well.

/// The advertised address as configured. Port 0 stands for the bound port.
package enum ConfiguredAddress: Equatable, Sendable {
  case literal(Address)
  /// The machine's address in this network, whichever that is at the time.
  case network(Subnet, port: UInt16)
  /// The current address of the interface with this name; if there is none, a host name that is looked up once.
  case name(HostPort)
}

extension ConfiguredAddress {
  /// Parses the setting, and validates it as far as that is possible without the machine's interfaces.
  init(_ text: String, boundTo bind: Address) throws(StartError) {
    let remedy = "give the ip, interface, network or host name at which others reach this node, with :port if needed"
    guard let wanted = ConfiguredAddress(text) else {
      throw .wrong(.advertise, "not an IP address, an interface, a network such as 10.0.0.0/8, or a host name", remedy)
    }
    self = wanted
    let address: Address
    switch wanted {
    case .name: return
    case .network(let network, _): address = network.base
    case .literal(let literal):
      guard literal.with(port: 1).isReachable else {
        throw .wrong(.advertise, "an unspecified, multicast or broadcast address reaches no node", remedy)
      }
      address = literal
    }
    guard bind.canSend(to: address) else {
      throw .wrong(
        .advertise, "is \(address.isIPv4 ? "IPv4" : "IPv6"), but the bound address \(bind) is not",
        "bind to [::]:\(bind.port), which takes both, or advertise an address of the other family")
    }
  }

  /// Parses any of the forms. A network's port follows its length, as in `fd00::/8:7000`, so it needs no brackets.
  private init?(_ text: String) {
    if let slash = text.firstIndex(of: "/") {
      guard let rest = HostPort(typed: String(text[slash...].dropFirst()), defaultPort: 0), let length = Int(rest.host),
        let base = HostPort(typed: String(text[..<slash]), defaultPort: 0)?.address, base.port == 0,
        let network = Subnet(base, length: length)
      else { return nil }
      self = .network(network, port: rest.port)
      return
    }
    guard let name = HostPort(typed: text, defaultPort: 0) else { return nil }
    // The interface of a VLAN ends in a number, as in `eth0.100`, which no host name does.
    let isVLAN = name.host.first?.isLetter == true && !name.host.contains(":") && name.host.utf8.count < 16
    guard name.address != nil || isVLAN || HostPort.isPlausible(text, defaultPort: 1) else { return nil }
    self = name.address.map { .literal($0) } ?? .name(name)
  }
}

/// An IP network in CIDR notation, such as `10.0.0.0/8`.
package struct Subnet: Equatable, Sendable, CustomStringConvertible {
  package let base: Address
  private let length: Int

  /// Makes a subnet; nil if the address has fewer than `length` bits.
  package init?(_ base: Address, length: Int) {
    guard (0...(base.isIPv4 ? 32 : 128)).contains(length) else { return nil }
    self.base = base
    self.length = length
  }

  package func contains(_ address: Address) -> Bool {
    address.isIPv4 == base.isIPv4 && address.bitsInCommon(with: base) >= length + (base.isIPv4 ? 96 : 0)
  }

  package var description: String { "\(base.host)/\(length)" }
}

extension Address {
  /// The length of the common prefix of two addresses, out of 128 bits.
  func bitsInCommon(with other: Address) -> Int {
    high == other.high ? 64 + (low ^ other.low).leadingZeroBitCount : (high ^ other.high).leadingZeroBitCount
  }
}
