// Whom a node names as missing. The cluster has the size 3, and begins with the peers p1 and p2.

import Testing

@testable import UnumCore

struct MissingMembersTests {
  private var fixture = NodeFixture.settled(peers: 2) { $0.size = 3 }

  private var missing: MissingNodes { fixture.status.missing }

  private mutating func crash(_ peer: Peer) {
    fixture.silence(peer)
    fixture.advance(by: .seconds(30))
  }

  private mutating func stop(_ peer: Peer) {
    fixture.silence(peer)
    fixture.receive(from: peer, rumours: [peer.record(.left)])
  }

  /// Restarts the node with what its disk would hold, and lets it meet these peers.
  private mutating func restart(meeting peers: [Peer]) {
    fixture = NodeFixture(lastSeen: fixture.node.lastSeen, expected: fixture.node.expectedMembers) { $0.size = 3 }
    fixture.join(peers)
    fixture.advance(by: .seconds(2))
  }

  /// A later process at another address.
  private func successor(named name: String) -> Peer {
    var peer = Peer(9, named: name)
    peer.incarnation += 1
    return peer
  }

  @Test mutating func `a dead member is listed without a round-trip time`() {
    crash(Peer(2))

    #expect(fixture.status.members.filter { $0.roundTrip != nil }.map(\.name) == ["p1"])
  }

  @Test mutating func `after two power cuts, the status and the alarms name the same members`() {
    restart(meeting: [])
    restart(meeting: [])

    #expect(missing.names == ["p1", "p2"])
    #expect(fixture.node.health.missing == missing)
  }

  @Test(arguments: ["p2", "p9"])
  mutating func `after a restart, a stopped member is named, and a retired one is not`(successorName: String) {
    let successor = successor(named: successorName)
    crash(Peer(2))
    fixture.join([successor])
    stop(Peer(1))

    restart(meeting: [successor])

    #expect(missing.names == ["p1"])
  }

  @Test mutating func `a member that left is retired once the cluster is complete without it`() {
    stop(Peer(2))
    fixture.join([Peer(9)])

    crash(Peer(1))

    #expect(missing.names == ["p1"])
  }

  @Test mutating func `a retired member stays retired when its tombstone gets a later incarnation`() {
    let retired = Peer(2)
    stop(retired)
    fixture.join([Peer(9)])
    crash(Peer(1))

    fixture.receive(from: Peer(9), rumours: [retired.record(.left, incarnation: retired.incarnation + 1)])

    #expect(missing.names == ["p1"])
  }

  @Test(arguments: [
    (successorName: "p2", text: "p1"),
    (successorName: "p9", text: "some of p1, p2"),
  ])
  mutating func `while the cluster is incomplete, only a name shows who was replaced`(
    successorName: String, text: String
  ) {
    restart(meeting: [successor(named: successorName)])

    #expect(missing.description { $0.joined(separator: ", ") } == text)
  }

  /// A later process at the address of p1.
  private func atAddressOfPeer1(named name: String) -> Peer {
    Peer(1, named: name).inNextIncarnation.withUnknownCookie
  }

  @Test(arguments: [
    (name: "p2", missingNames: ["p1"]),
    (name: "p1", missingNames: ["p2"]),
    (name: "p9", missingNames: ["p2"]),
  ])
  mutating func `a newcomer at an absent member's address takes its place, but another expected member does not`(
    name: String, missingNames: [String]
  ) {
    let peer = atAddressOfPeer1(named: name)

    restart(meeting: [peer])
    #expect(missing.names == missingNames)

    restart(meeting: [peer])
    #expect(missing.names == missingNames)
  }

  @Test mutating func `a member is still named after the one that took its address has died too`() {
    let peer = atAddressOfPeer1(named: "p2")
    restart(meeting: [peer])

    crash(peer)

    #expect(missing.names.sorted() == ["p1", "p2"])
  }

  @Test mutating func `a member is still named after the one that took its address has moved on`() {
    let peer = atAddressOfPeer1(named: "p2")
    restart(meeting: [peer])
    crash(peer)

    fixture.join([successor(named: "p2").inNextIncarnation])

    #expect(missing.names == ["p1"])
  }

  @Test mutating func `a member that is still listed does not stand in for the one whose address it takes`() {
    stop(Peer(1))
    fixture.silence(Peer(2))

    fixture.join([atAddressOfPeer1(named: "p2")])
    fixture.advance(by: .seconds(30))

    #expect(missing.names == ["p1"])
  }

  @Test mutating func `a name that two dead machines have had is given once`() {
    let successor = successor(named: "p2")
    crash(Peer(2))
    fixture.join([successor])

    crash(successor)

    #expect(missing.names == ["p2"])
  }

  @Test(arguments: [true, false])
  mutating func `a member that moves does not stand in for one that has left`(leavesFirst: Bool) {
    if leavesFirst { stop(Peer(1)) }
    fixture.silence(Peer(2))
    fixture.join([successor(named: "p2")])
    if !leavesFirst { stop(Peer(1)) }

    fixture.advance(by: .seconds(30))

    #expect(missing.names == ["p1"])
  }

  /// The new process may have kept the HTTP address, and a post to an active member does not ask who receives it.
  @Test mutating func `a member that moves is replaced, even if a post to its old entry gets a response`() {
    fixture.silence(Peer(2))
    fixture.join([successor(named: "p2")])
    fixture.advance(by: .milliseconds(10))

    _ = fixture.handle(.notifyDelivered(Peer(2).address))
    fixture.advance(by: .seconds(30))

    #expect(fixture.member(Peer(2))?.status == .replaced)
  }

  @Test mutating func `a node that starts over at another address still knows whom it misses`() {
    fixture.responding = []

    _ = fixture.handle(.moved(to: Identity(address: Peer(7).address, name: "self", httpPort: 8080)))

    #expect(missing.names == ["p1", "p2"])
  }

  @Test(arguments: [
    (goal: CopyGoal.all, behind: ["p1"]),
    (goal: .majority, behind: []),
  ])
  mutating func `a write names a remembered member only if it needs that member`(goal: CopyGoal, behind: [String]) {
    restart(meeting: [Peer(2)])

    var effects = fixture.requestSet(5, waitFor: goal, within: .seconds(1))
    effects += fixture.advance(by: .seconds(2))

    #expect(effects.receipts.map(\.behind) == [behind])
  }
}
