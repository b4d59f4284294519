// The name server that all hosts ask: what it lists for a name, in which order, and whether that is true.
//
// A name belongs to some hosts, and the response lists their addresses at the time of the query. The server may reorder
// the addresses, leave some out, and add unused ones. Nodes must soon find each other anyway. The server treats all
// hosts alike; to give one host a different response, change its `Host.seeds`.

internal import UnumCore

struct NameServer {
  var behaviour = NameServerBehaviour()
  private var outages: [FaultID] = []
  private var lies: [(id: FaultID, lie: NameLie)] = []
  private var delays: [(id: FaultID, delay: Duration)] = []
  private var lookUps = 0
  private var generator: Generator

  init(seed: UInt64) { generator = Generator(seed: seed, for: "name server") }

  /// Whether every name resolves without delay to exactly the right hosts.
  var isHealthy: Bool { outages.isEmpty && lies.isEmpty && delays.isEmpty && behaviour == NameServerBehaviour() }

  /// How long a response takes: usually a millisecond, as from a server in the same network.
  var delay: Duration { delays.last?.delay ?? .milliseconds(1) }

  mutating func slowDown(_ id: FaultID, to delay: Duration) { delays.append((id, delay)) }

  mutating func beginOutage(_ id: FaultID) { outages.append(id) }

  mutating func lie(_ id: FaultID, _ lie: NameLie) { lies.append((id, lie)) }

  mutating func end(_ id: FaultID) {
    outages.removeAll { $0 == id }
    lies.removeAll { $0.id == id }
    delays.removeAll { $0.id == id }
  }

  /// The response for a name that stands for these addresses; nil during an outage.
  mutating func resolve(_ addresses: [Address]) -> [Address]? {
    guard outages.isEmpty else { return nil }
    // Pretend that other clients query the server too, and so advance its rotation. Otherwise nodes that ask in a fixed
    // rhythm might each see the same part of the list for ever.
    lookUps += 1 + generator.below(3)
    var listed = (0..<behaviour.strays).map { NameServer.unusedAddress($0) }
    switch lies.last?.lie {
    case .otherNetwork: listed += addresses.indices.map { NameServer.unusedAddress(behaviour.strays + $0) }
    case .stale: listed += addresses.map { NameServer.staleAddress($0) }
    case nil: listed += addresses
    }
    switch behaviour.order {
    case .given: break
    case .rotated: listed = listed.indices.map { listed[($0 + lookUps) % listed.count] }
    case .shuffled: generator.shuffle(&listed)
    }
    return Array(listed.prefix(behaviour.maximumAddresses ?? listed.count))
  }

  /// An address that no host has: 172.16.0.1 and up.
  private static func unusedAddress(_ number: Int) -> Address {
    Address(ipv4: 0xAC10_0001 + UInt32(number), port: DefaultPort.gossip)
  }

  /// A stale address for a host: 172.17 in place of 10.0.
  private static func staleAddress(_ address: Address) -> Address {
    let hostPart = UInt32(truncatingIfNeeded: address.low) & 0xFFFF
    return Address(ipv4: 0xAC11_0000 | hostPart, port: DefaultPort.gossip)
  }
}
