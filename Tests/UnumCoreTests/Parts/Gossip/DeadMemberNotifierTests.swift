// Notifies to dead members, and the alarm if such a member accepts them.
//
// A *notify* is a post of the stamp over HTTP. Every two seconds a *round* of them goes to two members. A dead member
// that accepts two notifies is *blocked*: it runs, but its datagrams do not get through. The node remembers a delivery,
// or a datagram with another key, for 30 s.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// Lets a peer respond to a notify with its own address.
  fileprivate mutating func acceptNotify(as peer: Peer) {
    _ = handle(.notifyDelivered(peer.address, receiver: peer.address))
  }
}

struct DeadMemberNotifierTests {
  /// A node whose first peer has died.
  private static func withDeadPeer(peers: Int) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: peers) { $0.tombstoneLifetime = .seconds(60) }
    fixture.silence(Peer(1))
    fixture.advance(until: Peer(1), is: .dead, within: .seconds(20))
    return fixture
  }

  private static func posts(to peer: Peer, in effects: [Effect]) -> Int {
    effects.notifiedMembers.count { $0 == peer.address }
  }

  @Test(arguments: [(peers: 1, posts: 8), (peers: 2, posts: 8), (peers: 3, posts: 2)])
  func `a dead member is posted to in every fourth round, or in each if active ones are few`(peers: Int, posts: Int) {
    var fixture = Self.withDeadPeer(peers: peers)
    let effects = fixture.advance(by: .seconds(16))  // Eight rounds.
    #expect(Self.posts(to: Peer(1), in: effects) == posts)
  }

  @Test func `a member that left is not posted to`() {
    var fixture = NodeFixture.settled(peers: 2)

    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    let effects = fixture.advance(by: .seconds(16))  // Eight rounds.

    #expect(Self.posts(to: Peer(2), in: effects) == 0)
  }

  @Test func `a post to a dead member asks for the receiver's address`() {
    var fixture = Self.withDeadPeer(peers: 2)
    let dead = Peer(1).address

    let effects = fixture.advance(by: .seconds(2))

    let target = NotifyTarget(dead, http: dead.with(port: 8080), asksForAddress: true)
    let stamp = fixture.node.stamp
    #expect(effects.contains(.notify(target, stamp, provenance: fixture.node.provenance(of: stamp))))
  }

  /// A web server states no address. Another node states its own, as does the member after a restart at another port.
  @Test(arguments: [nil, Peer(2).address, Peer(1).address.with(port: 7947)])
  func `somebody else's responses raise no alarm, and keep no tombstone`(receiver: Address?) {
    var fixture = Self.withDeadPeer(peers: 2)

    for _ in 0..<8 {
      _ = fixture.handle(.notifyDelivered(Peer(1).address, receiver: receiver))
      #expect(fixture.node.health.blockedMember == nil)
      fixture.advance(by: .seconds(10))
    }

    #expect(fixture.member(Peer(1)) == nil)
  }

  @Test func `a dead member is blocked, and stays listed, while it goes on responding to notifies`() {
    var fixture = Self.withDeadPeer(peers: 2)
    let dead = Peer(1).address
    func deliverNotifiesAndWait() {
      fixture.acceptNotify(as: Peer(2))
      fixture.acceptNotify(as: Peer(1))
      fixture.advance(by: .seconds(20))
    }

    // A single delivery is not enough.
    deliverNotifiesAndWait()
    #expect(fixture.node.health.blockedMember == nil)

    for _ in 0..<8 {
      deliverNotifiesAndWait()
      #expect(fixture.node.health.blockedMember?.address == dead)
    }

    // Another member's arrival does not end the alarm.
    fixture.join([Peer(3)])
    #expect(fixture.node.health.blockedMember?.address == dead)

    // Without deliveries the alarm ends, and then the tombstone expires.
    fixture.advance(by: .seconds(11))
    #expect(fixture.node.health.blockedMember == nil)

    fixture.advance(by: .seconds(40))
    #expect(fixture.member(Peer(1)) == nil)
  }

  @Test func `the alarm blames the keys while a dead member's datagrams arrive with another key`() throws {
    var fixture = Self.withDeadPeer(peers: 2)
    let dead = Peer(1).address
    _ = fixture.handle(.datagramDropped(.encrypted, from: dead))

    for _ in 0..<2 { fixture.acceptNotify(as: Peer(1)) }
    #expect(fixture.node.health.blockedMember?.unreadable == IncompatiblePeer(.otherKey, dead))

    fixture.advance(by: .seconds(31))

    // An unverified peer's datagram says nothing about the members.
    _ = fixture.handle(.datagramDropped(.encrypted, from: Peer(9).address))
    for _ in 0..<2 { fixture.acceptNotify(as: Peer(1)) }
    let blocked = try #require(fixture.node.health.blockedMember)
    #expect(blocked.unreadable == nil)
  }

  @Test func `a blocked member that has returned raises no alarm at its next death`() {
    var fixture = Self.withDeadPeer(peers: 2)
    for _ in 0..<2 { fixture.acceptNotify(as: Peer(1)) }
    let returned = Peer(1).inNextIncarnation

    fixture.receive(from: returned, rumours: [returned.record()])
    #expect(fixture.member(Peer(1))?.status == .alive)

    fixture.advance(until: Peer(1), is: .dead, within: .seconds(20))
    #expect(fixture.node.health.blockedMember == nil)
  }

  @Test func `a replaced member gets posts, and is a member of its own again once it responds`() {
    var fixture = Self.withDeadPeer(peers: 2)
    var namesake = Peer(7).inNextIncarnation
    namesake.name = Peer(1).name
    fixture.join([namesake])

    let effects = fixture.advance(by: .seconds(16))  // Eight rounds.
    #expect(Self.posts(to: Peer(1), in: effects) == 2)
    #expect(fixture.member(Peer(1))?.status == .replaced)
    #expect(!fixture.node.needsToReach(Peer(1).address))

    for _ in 0..<2 { fixture.acceptNotify(as: Peer(1)) }
    #expect(fixture.member(Peer(1))?.status == .dead)
    #expect(fixture.status.missing.names == [Peer(1).name])
    #expect(fixture.node.health.blockedMember?.address == Peer(1).address)
  }

  @Test func `a blocked member stays so among many that are really dead`() {
    var fixture = NodeFixture.settled(peers: 10)

    fixture.responding.removeFirst(7)
    let areSevenDead = fixture.advance(atMost: .seconds(120)) { $0.node.activeMembers.count == 4 }
    #expect(areSevenDead)

    for _ in 0..<2 { fixture.acceptNotify(as: Peer(1)) }
    // Peer 1 accepts each notify. The node must choose it often enough to keep the alarm raised.
    for _ in 0..<100 {
      let effects = fixture.advance(by: .seconds(2))
      if Self.posts(to: Peer(1), in: effects) > 0 {
        fixture.acceptNotify(as: Peer(1))
      }
      #expect(fixture.node.health.blockedMember?.address == Peer(1).address)
    }

    // Peer 1 stops accepting notifies, and peer 2 begins to.
    for _ in 0..<5 {
      fixture.advance(by: .seconds(10))
      fixture.acceptNotify(as: Peer(2))
    }
    #expect(fixture.node.health.blockedMember?.address == Peer(2).address)
  }
}
