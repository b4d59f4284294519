// Hosts behind a port mapping: their datagrams come from an address other than the one where others reach them.

internal import UnumCore

/// The port mappings that are in force.
struct PortMappings {
  private var list: [(id: FaultID, host: Int, mapping: PortMapping)] = []

  mutating func begin(_ id: FaultID, _ host: Int, _ mapping: PortMapping) { list.append((id, host, mapping)) }

  mutating func end(_ id: FaultID) { list.removeAll { $0.id == id } }

  func isMapped(_ host: Int) -> Bool { list.contains { $0.host == host } }

  /// The source address that `destination` sees in this host's datagrams. Of several mappings, the newest applies.
  func source(of host: Int, at address: Address, to destination: Address) -> Address {
    guard let mapping = list.last(where: { $0.host == host })?.mapping else { return address }
    switch mapping {
    case .port: return address.with(port: PortMappings.mappedPort)
    case .gateway: return PortMappings.gateway(of: host, port: PortMappings.mappedPort)
    case .symmetric:
      let hash = Hash.mix(destination.high ^ destination.low ^ UInt64(destination.port))
      return PortMappings.gateway(of: host, port: PortMappings.mappedPort + 1 + UInt16(hash % 10_000))
    }
  }

  /// The host that a datagram to this address reaches through a mapping.
  func host(at address: Address, ownerOf: (Address) -> Int?) -> Int? {
    for (_, host, mapping) in list.reversed() {
      switch mapping {
      case .port:
        if address.port == PortMappings.mappedPort, ownerOf(address.with(port: DefaultPort.gossip)) == host {
          return host
        }
      case .gateway: if address == PortMappings.gateway(of: host, port: PortMappings.mappedPort) { return host }
      case .symmetric:
        if address.port > PortMappings.mappedPort, address == PortMappings.gateway(of: host, port: address.port) {
          return host
        }
      }
    }
    return nil
  }

  /// The source port after a mapping. Symmetric mappings use the 10,000 ports above it.
  private static let mappedPort: UInt16 = 40_000

  /// A host's gateway, in 203.0.113.0/24, which is reserved for documentation.
  private static func gateway(of host: Int, port: UInt16) -> Address {
    Address(ipv4: 0xCB00_7100 + UInt32(host), port: port)
  }
}
