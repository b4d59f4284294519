// How a node responds to datagrams that it cannot understand: with its ten-byte header, within a rate limit.

import Testing

@testable import UnumCore

struct IncompatibleResponseTests {
  /// A datagram of another version, with nothing that we can read behind its header.
  private static let longOtherVersion = Header(version: 9, cluster: NodeFixture.cluster).bytes + [UInt8](1...9)
  private static let otherCluster = Wire.encode(Peer(1).message(.gossip), cluster: Hash.of("other"))

  private static func datagrams(_ effects: [Effect], to address: Address) -> [[UInt8]] {
    effects.compactMap { if case .send(let bytes, address) = $0 { bytes } else { nil } }
  }

  @Test func `a node that we cannot understand gets only our header, and a bare header gets no response`() {
    var fixture = NodeFixture()
    let unverifiedPeer = Peer(7).address
    for bytes in [Self.longOtherVersion, Self.otherCluster] {
      let responses = Self.datagrams(fixture.handle(.received(bytes, from: unverifiedPeer)), to: unverifiedPeer)
      #expect(responses == [[Wire.version, 0] + NodeFixture.cluster.bigEndianBytes + Hash.of(bytes).bigEndianBytes])
      #expect(fixture.handle(.received(Header(cluster: 1).response(to: bytes), from: unverifiedPeer)) == [])
    }
    for header in [
      Header(version: 9, cluster: NodeFixture.cluster), Header(cluster: 1), Header(cluster: NodeFixture.cluster),
    ] {
      #expect(fixture.handle(.received(header.bytes, from: unverifiedPeer)) == [])
    }
    #expect(fixture.handle(.received(Array(Self.longOtherVersion.prefix(9)), from: unverifiedPeer)) == [])
    #expect(fixture.status.counters.dropCount(.version) == 2)
    #expect(fixture.status.counters.dropCount(.cluster) == 4)
    #expect(fixture.status.counters.dropCount(.malformed) == 2)
  }

  @Test func `a member at whose address another version starts gets a header, and one that understands us ignores it`()
  {
    var fixture = NodeFixture.settled(peers: 2)
    let member = Peer(1).address
    let header = Header(cluster: NodeFixture.cluster).response(to: Self.longOtherVersion)
    #expect(Self.datagrams(fixture.handle(.received(Self.longOtherVersion, from: member)), to: member) == [header])
    #expect(fixture.handle(.received(header, from: member)) == [])
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `a flood of incompatible datagrams gets responses within the unverified peers' rate limit`() {
    var fixture = NodeFixture()
    var responses = 0
    for number in 0..<5_000 {
      let source = Address(ipv4: 0x6440_0000 | UInt32(number), port: 7946)
      responses += Self.datagrams(fixture.handle(.received(Self.longOtherVersion, from: source)), to: source).count
    }
    #expect(responses > 10 && responses <= 2 * fixture.node.settings.unverifiedPeerRate, "\(responses)")
  }
}
