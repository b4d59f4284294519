// The forms in which an operator can configure the advertised address. The container image has no shell to work out an
// IP address, so an interface, a network or a host name will do as well.

/// The advertised address as configured. Port 0 stands for the bound port.
package enum ConfiguredAddress: Equatable, Sendable {
  case literal(Address)
  /// The machine's address in this network, whichever that is at the time.
  case network(Subnet, port: UInt16)
  /// The name of an interface, which stands for its current address. If no interface has this name, it is taken as a
  /// host name, and looked up once.
  case name(HostPort)
}

extension ConfiguredAddress {
  /// Parses the setting, and validates it as far as that is possible without the machine's interfaces.
  init(_ text: String, boundTo bind: Address) throws(StartError) {
    let remedy = "give the ip, interface, network or host name at which others reach this node, with :port if needed"
    guard let parsed = ConfiguredAddress(text) else {
      throw .wrong(.advertise, "not an IP address, an interface, a network such as 10.0.0.0/8, or a host name", remedy)
    }
    self = parsed
    let address: Address
    switch parsed {
    case .name: return
    case .network(let network, _): address = network.base
    case .literal(let literal):
      guard literal.isUnicastHost else {
        throw .wrong(.advertise, "cannot advertise a wildcard, multicast or broadcast address", remedy)
      }
      address = literal
    }
    guard bind.canSend(to: address) else {
      throw .wrong(
        .advertise, "is \(address.familyName), but the bound address \(bind) is not",
        "bind to [::]:\(bind.port), which takes both, or advertise an address of the other family")
    }
  }

  /// Parses any of the forms. A network's port follows its length, as in `fd00::/8:7000`, so it needs no brackets.
  private init?(_ text: String) {
    if let slash = text.firstIndex(of: "/") {
      let baseText = String(text[..<slash])
      guard let base = HostPort(typed: baseText, defaultPort: 0)?.address, base.port == 0 else { return nil }
      // `length:port` has the same syntax as `host:port`.
      guard let lengthAndPort = HostPort(typed: String(text[slash...].dropFirst()), defaultPort: 0) else { return nil }
      guard let length = Int(lengthAndPort.host), let network = Subnet(base, length: length) else { return nil }
      self = .network(network, port: lengthAndPort.port)
      return
    }
    guard let name = HostPort(typed: text, defaultPort: 0) else { return nil }
    if let address = name.address {
      self = .literal(address)
      return
    }
    // The port is optional here. Port 1 is a placeholder, because `isPlausible` rejects port 0.
    guard Self.mayBeInterface(name.host) || HostPort.isPlausible(text, defaultPort: 1) else { return nil }
    self = .name(name)
  }

  /// The kernel's `IFNAMSIZ`, without the terminating zero.
  private static let maximumInterfaceNameSize = 15

  /// Whether an interface could have this name. This accepts VLAN interfaces such as `eth0.100`, which are not valid
  /// host names, because they end in a number.
  private static func mayBeInterface(_ name: String) -> Bool {
    guard let initial = name.first, initial.isLetter else { return false }
    return name.utf8.count <= maximumInterfaceNameSize && !name.contains(":")
  }
}
