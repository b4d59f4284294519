// How a node responds to datagrams that it cannot understand: with its ten-byte header and a hash of the datagram,
// within a rate limit. A datagram that is no longer than this response gets none, or two nodes would never stop.

import Testing

@testable import UnumCore

struct IncompatibleResponseTests {
  /// A datagram of another version, with nothing that we can read behind its header.
  private static let longOtherVersion = Header(version: 9, cluster: NodeFixture.cluster).bytes + [UInt8](1...9)
  private static let otherCluster = Wire.encode(Peer(1).message(.gossip), cluster: Hash.of("other"))

  @Test func `a node that we cannot understand gets only our header, and a bare header gets no response`() {
    var fixture = NodeFixture()
    let unverifiedPeer = Peer(7).address
    for bytes in [Self.longOtherVersion, Self.otherCluster] {
      let effects = fixture.handle(.received(bytes, from: unverifiedPeer))
      let noFlags: UInt8 = 0
      let ownHeader = [Wire.version, noFlags] + NodeFixture.cluster.bigEndianBytes
      let requestHash = Hash.of(bytes).bigEndianBytes
      #expect(effects.rawDatagrams(to: unverifiedPeer) == [ownHeader + requestHash])
    }

    let otherHeader = Header(cluster: 1)
    let ignoredDatagrams = [
      otherHeader.response(to: Self.longOtherVersion),
      otherHeader.response(to: Self.otherCluster),
      Header(version: 9, cluster: NodeFixture.cluster).bytes,
      otherHeader.bytes,
      Header(cluster: NodeFixture.cluster).bytes,
      Array(Self.longOtherVersion.prefix(Wire.headerSize - 1)),
    ]
    for bytes in ignoredDatagrams {
      let effects = fixture.handle(.received(bytes, from: unverifiedPeer))
      #expect(effects == [])
    }

    // These counts cover both loops. The last two datagrams are the malformed ones.
    #expect(fixture.dropCount(.version) == 2)
    #expect(fixture.dropCount(.cluster) == 4)
    #expect(fixture.dropCount(.malformed) == 2)
  }

  @Test func `another version at a member's address gets our header, and a header like our own is ignored`() {
    var fixture = NodeFixture.settled(peers: 2)
    let member = Peer(1).address
    let header = Header(cluster: NodeFixture.cluster).response(to: Self.longOtherVersion)

    let effects = fixture.handle(.received(Self.longOtherVersion, from: member))
    #expect(effects.rawDatagrams(to: member) == [header])

    let afterHeader = fixture.handle(.received(header, from: member))
    #expect(afterHeader == [])
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `a flood of incompatible datagrams gets responses within the unverified peers' rate limit`() {
    var fixture = NodeFixture()

    var responses = 0
    for number in 0..<5_000 {
      let source = Address(ipv4: 0x6440_0000 | UInt32(number), port: 7946)  // 100.64.0.0 and up
      let effects = fixture.handle(.received(Self.longOtherVersion, from: source))
      responses += effects.rawDatagrams(to: source).count
    }

    #expect(responses > 10)
    #expect(responses <= 2 * fixture.node.settings.unverifiedPeerRate)
  }
}
