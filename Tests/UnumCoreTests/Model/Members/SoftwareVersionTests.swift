// How a node learns a member's software version and cluster size, which it only reports.

import Testing

@testable import UnumCore

struct SoftwareVersionTests {
  private var fixture = NodeFixture.settled(peers: 3)
  private var peer = Peer(1)

  private var listedVersion: String? { fixture.member(peer)?.version }

  @Test func `only three numbers that fit a byte are a version`() {
    #expect(SoftwareVersion(text: "1.20.255").text == "1.20.255")
    // "0.0.0" is reserved for an unknown version.
    for wrong in ["", "1.2", "1.2.3.4", "1.2.256", "1.2.x", "0.0.0"] {
      #expect(SoftwareVersion(text: wrong).text == nil)
    }
  }

  @Test mutating func `a higher incarnation brings its version, even second-hand, without a ping`() {
    #expect(listedVersion == "0.1.0")

    peer.incarnation += 1
    peer.version = SoftwareVersion(0, 2, 0)
    let effects = fixture.receive(from: Peer(2), rumours: [peer.record()])
    #expect(listedVersion == "0.2.0")
    #expect(effects.sent(.ping, to: peer.address).isEmpty)
  }

  @Test(arguments: Record.State.allCases)
  mutating func `others cannot change the version within an incarnation`(state: Record.State) {
    peer.version = SoftwareVersion(6, 6, 6)
    fixture.receive(from: Peer(2), rumours: [peer.record(state)])
    #expect(listedVersion == "0.1.0")
  }

  @Test(arguments: [5, nil] as [UInt16?])
  mutating func `a size comes from the member itself, or with a higher incarnation`(nextSize: UInt16?) {
    peer.clusterSize = 3
    fixture.receive(from: peer, rumours: [peer.record()])
    peer.clusterSize = nextSize
    fixture.receive(from: Peer(2), rumours: [peer.record()])
    #expect(fixture.member(peer)?.clusterSize == 3)

    peer.incarnation += 1
    fixture.receive(from: Peer(2), rumours: [peer.record()])
    #expect(fixture.member(peer)?.clusterSize == nextSize.map(Int.init))
  }

  @Test mutating func `a new incarnation without a version is unknown, until the member has responded`() throws {
    peer.incarnation += 1
    peer.version = .unknown

    let effects = fixture.receive(from: Peer(2), rumours: [peer.record()])
    #expect(listedVersion == nil)

    let ping = try #require(effects.sent(.ping, to: peer.address).first { $0.message.sender.wantsIntroduction })
    peer.version = SoftwareVersion(0, 2, 0)
    fixture.receiveAck(for: ping, from: peer)
    #expect(listedVersion == "0.2.0")
  }

  @Test mutating func `a late datagram of the previous process does not bring its version back`() {
    let previous = peer
    peer.incarnation += 1
    peer.version = SoftwareVersion(0, 2, 0)
    fixture.receive(from: peer, rumours: [peer.record()])

    fixture.receive(from: previous, rumours: [previous.record()])

    #expect(listedVersion == "0.2.0")
  }

  @Test mutating func `another version in a suspect's own record refutes nothing`() {
    fixture.accuse(peer, by: Peer(2))
    peer.version = SoftwareVersion(0, 2, 0)

    fixture.receive(from: peer, rumours: [peer.record()])

    #expect(listedVersion == "0.2.0")
    #expect(fixture.member(peer)?.status == .suspect)
  }
}
