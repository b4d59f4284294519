// A node shows of each member's copy only what that member said itself, in its listed incarnation.

import Testing

@testable import UnumCore

struct CopiesTests {
  private static let written = Stamp(generation: 1, value: 7)

  /// A node that holds a write, and three members. It knows that the first holds it too.
  private static func fixture() -> NodeFixture {
    var fixture = NodeFixture { $0.pushes = [] }
    fixture.join([Peer(1), Peer(2), Peer(3)], responding: false)
    fixture.advance(by: .milliseconds(1_600))
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    fixture.time += 10
    fixture.receive(from: current())
    return fixture
  }

  private static func current() -> Peer {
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
    // The network held this up.
    fixture.receive(from: Self.current())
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

  /// Behind a port mapping it responds from an address at which it cannot be asked.
  @Test func `a member that responds from elsewhere gets the newer stamp at the address we pinged`() {
    var fixture = Self.fixture()
    let elsewhere = Address(ipv4: 0xCB00_7101, port: 40_000)
    guard let asked = fixture.advance(by: .milliseconds(450)).sent(.ping).last,
      let peer = (1...3).map({ Peer($0) }).first(where: { $0.address == asked.to })
    else {
      Issue.record("no member is probed")
      return
    }
    let effects = fixture.receive(.ack, from: peer, source: elsewhere, nonce: asked.message.nonce)
    #expect(effects.sent(.gossip, to: peer.address).count == 1)
    #expect(effects.sent.allSatisfy { $0.to != elsewhere })
    #expect(fixture.member(peer)?.lastHeard == .zero)
  }

  @Test func `a stamp that another process sends in a member's name does not count as its copy`() {
    var fixture = Self.fixture()
    // Another process now has this address, and responds as if it were this member.
    fixture.accuse(Peer(3), by: Peer(2))
    let effects = fixture.advance(by: .seconds(6))
    guard let contact = effects.sent(.join, to: Peer(3).address).last else {
      Issue.record("a dead member is not contacted")
      return
    }
    var false2 = Peer(2)
    false2.stamp = Self.written
    fixture.receive(.ack, from: false2, source: Peer(3).address, nonce: contact.message.nonce)
    #expect(fixture.member(Peer(2))?.convergence != .current)
  }
}
