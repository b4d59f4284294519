// The name server that all hosts ask: what it lists for a name, in which order, and whether that is true.
//
// A name belongs to some hosts, and the answer lists their addresses at the time of the query. The server chooses the
// order, how many it leaves out, and which addresses it lists that nobody has. None of this may matter to nodes for
// long. To give one host a different answer, put other hosts behind its seeds.

internal import UnumCore

struct NameServer {
  var naming = NameServerBehaviour()
  private var silent: [FaultID] = []
  private var lies: [(id: FaultID, lie: NameLie)] = []
  private var delays: [(id: FaultID, delay: Duration)] = []
  private var lookUps = 0
  private var generator: Generator

  init(seed: UInt64) { generator = Generator(seed: seed, for: "name server") }

  /// Whether every name resolves without delay to exactly the right hosts.
  var isHonest: Bool { silent.isEmpty && lies.isEmpty && delays.isEmpty && naming == NameServerBehaviour() }

  /// How long an answer takes: usually a millisecond, as from a server in the same network.
  var delay: Duration { delays.last?.delay ?? .milliseconds(1) }

  mutating func slowDown(_ id: FaultID, to delay: Duration) { delays.append((id, delay)) }

  mutating func fallSilent(_ id: FaultID) { silent.append(id) }

  mutating func lie(_ id: FaultID, _ lie: NameLie) { lies.append((id, lie)) }

  mutating func end(_ id: FaultID) {
    silent.removeAll { $0 == id }
    lies.removeAll { $0.id == id }
    delays.removeAll { $0.id == id }
  }

  /// The answer for a name that stands for these addresses; nil when there is none.
  mutating func resolve(_ addresses: [Address]) -> [Address]? {
    guard silent.isEmpty else { return nil }
    // Other clients query the server too. If only our nodes asked, a node that asks once a second, in step with the
    // others, might see the same part of the list for ever.
    lookUps += 1 + generator.below(3)
    var listed = (0..<naming.strays).map { NameServer.stray($0) }
    switch lies.last?.lie {
    case .foreign: listed += addresses.indices.map { NameServer.stray(naming.strays + $0) }
    case .stale: listed += addresses.map { NameServer.former($0) }
    case nil: listed += addresses
    }
    switch naming.order {
    case .given: break
    case .rotated: listed = listed.indices.map { listed[($0 + lookUps) % listed.count] }
    case .shuffled: generator.shuffle(&listed)
    }
    return Array(listed.prefix(naming.most ?? listed.count))
  }

  /// An address that no host has: 172.16.0.1 and up.
  private static func stray(_ number: Int) -> Address {
    Address(ipv4: 0xAC10_0001 + UInt32(number), port: DefaultPort.gossip)
  }

  /// A stale address for a host: 172.17 in place of 10.0.
  private static func former(_ address: Address) -> Address {
    Address(ipv4: 0xAC11_0000 | UInt32(truncatingIfNeeded: address.low) & 0xFFFF, port: DefaultPort.gossip)
  }
}
