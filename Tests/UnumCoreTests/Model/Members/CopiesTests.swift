// What a node knows of each member's copy of the value: only what that member said itself, in its listed incarnation.
//
// A member is *current* if it has reported the node's stamp, *behind* if it has reported an older one since the node's
// stamp changed, and otherwise *unheard*. A plain `Peer(n)` sends the initial stamp.

import Testing

@testable import UnumCore

struct CopiesTests {
  private static let written = Stamp(generation: NodeFixture.wall + 1_600_000, value: 7)

  /// A node with three members. It holds a write, and knows that peer 1 holds the write too.
  private static func fixture() -> NodeFixture {
    var fixture = NodeFixture { $0.pushes = [] }
    fixture.join([Peer(1), Peer(2), Peer(3)], responding: false)
    // A node without seeds holds back writes for its first 1.5 seconds.
    fixture.advance(by: .milliseconds(1_600))
    fixture.requestSet(7)
    // Only datagrams that come strictly after the write can show that a member is behind.
    fixture.skipTime(.microseconds(10))
    fixture.receive(from: peerWithWrite())
    return fixture
  }

  private static func peerWithWrite() -> Peer {
    var peer = Peer(1)
    peer.stamp = written
    return peer
  }

  @Test func `a late datagram does not roll back what we know of a member's copy`() {
    var fixture = Self.fixture()

    fixture.receive(from: Peer(1))

    #expect(fixture.member(Peer(1))?.convergence == .current)
    #expect(fixture.member(Peer(1))?.stamp == Self.written)
  }

  @Test func `the copy of an earlier incarnation does not count for the next`() {
    var fixture = Self.fixture()
    var restarted = Peer(1)
    restarted.incarnation += 1_000

    fixture.receive(from: Peer(2), rumours: [restarted.record()])
    #expect(fixture.member(Peer(1))?.incarnation == restarted.incarnation)
    #expect(fixture.member(Peer(1))?.convergence == .unheard)

    // A delayed datagram of the earlier incarnation.
    fixture.receive(from: Self.peerWithWrite())
    #expect(fixture.member(Peer(1))?.convergence == .unheard)

    fixture.receive(from: restarted)
    #expect(fixture.member(Peer(1))?.convergence == .behind)
  }

  @Test func `the copy of an incarnation that is not listed yet does not count for the listed one`() {
    var fixture = Self.fixture()
    var restarted = Peer(2)
    restarted.incarnation += 1_000
    restarted.stamp = Self.written

    fixture.receive(from: restarted)

    #expect(fixture.member(Peer(2))?.incarnation == Peer(2).incarnation)
    #expect(fixture.member(Peer(2))?.convergence == .unheard)
  }

  /// Behind a port mapping, a member responds from an address at which it cannot be reached.
  @Test func `a member that responds from elsewhere gets the newer stamp at the address we pinged`() throws {
    var fixture = Self.fixture()
    let elsewhere = Address(text: "203.0.113.1:40000")!
    // The node probes a member every 400 ms.
    let pings = fixture.advance(by: .milliseconds(450)).sent(.ping)
    let ping = try #require(pings.last)
    let peer = Peer(at: ping.to)

    let effects = fixture.receive(.ack, from: peer, source: elsewhere, nonce: ping.message.nonce)

    #expect(effects.sent(.gossip, to: peer.address).count == 1)
    #expect(effects.sent(to: elsewhere).isEmpty)
    #expect(fixture.member(peer)?.lastHeard == .zero)
  }

  @Test func `a stamp that another process sends in a member's name does not count as its copy`() throws {
    var fixture = Self.fixture()
    // Peer 3 dies, so the node sends joins to its address.
    fixture.accuse(Peer(3), by: Peer(2))
    let effects = fixture.advance(by: .seconds(6))
    let join = try #require(effects.sent(.join, to: Peer(3).address).last)

    // Another process now has that address, and responds as if it were peer 2.
    var impostor = Peer(2)
    impostor.stamp = Self.written
    fixture.receive(.ack, from: impostor, source: Peer(3).address, nonce: join.message.nonce)

    #expect(fixture.member(Peer(2))?.convergence != .current)
  }
}
