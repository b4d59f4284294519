// When a node is cut off, or holds the only copy of a write.
//
// A node is `.synchronised` if it is in contact with enough members, `.cutOff` if it is cut off, and `.first` if it
// needs no peers. The *size* is how many nodes the cluster should have.

import Testing

@testable import UnumCore

struct HealthTests {
  @Test(
    arguments: [
      (size: 5, active: 3, expected: .synchronised),
      (size: 5, active: 2, expected: .cutOff),
      (size: 4, active: 3, expected: .synchronised),
      (size: 4, active: 2, expected: .cutOff),
      (size: 2, active: 1, expected: .cutOff),
      (size: 1, active: 1, expected: .first),
      (size: nil, active: 2, expected: .synchronised),
      (size: nil, active: 1, expected: .cutOff),
    ] as [(Int?, Int, Connectivity)])
  func `a node is cut off if it lacks a majority of its size, or has no size and no peer`(
    size: Int?, active: Int, expected: Connectivity
  ) {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = size }
    // `active` includes the node itself. The other peers fall silent, and die.
    fixture.responding = Array(fixture.responding.prefix(active - 1))
    fixture.advance(by: .seconds(60))

    let health = fixture.node.health
    let shouldBeCutOff = expected == .cutOff
    #expect(health.state == .ready(expected))
    #expect(health.activeCount == active)
    #expect(health.state.isCutOff == shouldBeCutOff)

    // Even a node that is cut off accepts writes.
    let effects = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(effects.results == [.done(fixture.stamp(5))])

    // In each case, one more member is enough.
    fixture.join([Peer(9)])
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `with voters a node is cut off if it lacks a majority of them, whatever the size`() {
    // The voters are the node and peers 1 and 2.
    var voter = VoterFixture.seated { $0.size = 9 }

    voter.receiveGoodbye(from: Peer(2))
    #expect(!voter.fixture.node.health.state.isCutOff)

    // These members make a majority of the size, but do not vote.
    let followers = (30..<36).map { Peer($0) }
    voter.fixture.join(followers)
    let effects = voter.receiveGoodbye(from: Peer(1))
    #expect(effects.contains(.publishState(.ready(.cutOff))))

    _ = voter.fixture.handle(.storeFailed("no room"))
    #expect(voter.fixture.node.health.state.isCutOff, "another fault does not hide it")
  }

  @Test(arguments: [nil, 3])
  func `a first node is not cut off, and neither is one that still waits for its majority`(size: Int?) {
    var fixture = NodeFixture { $0.size = size }

    fixture.advance(by: .seconds(10))

    #expect(!fixture.node.health.state.isCutOff)
  }

  @Test func `a write is unreplicated until a member is seen to hold it`() {
    var fixture = NodeFixture.settled(peers: 1)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var member = Peer(1)
    var unverifiedPeer = Peer(9)
    unverifiedPeer.stamp = fixture.node.stamp

    // The member still has the old stamp, and the peer that has the new one is no member.
    for peer in [member, unverifiedPeer] { fixture.receive(from: peer) }
    #expect(fixture.node.replica.unreplicatedWrite == fixture.stamp(5))

    member.stamp = fixture.node.stamp
    fixture.receive(from: member)
    #expect(fixture.node.replica.unreplicatedWrite == nil)
  }

  @Test(
    arguments: [
      (value: 4, isUnreplicated: true),
      (value: 6, isUnreplicated: false),
    ] as [(Int64, Bool)])
  func `a write stays unreplicated if a member's concurrent write loses to it`(value: Int64, isUnreplicated: Bool) {
    var fixture = NodeFixture.settled(peers: 1)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var member = Peer(1)
    // Within a generation, the greater value wins.
    member.stamp = fixture.stamp(value)

    fixture.receive(from: member)

    #expect(fixture.node.replica.unreplicatedWrite == (isUnreplicated ? fixture.stamp(5) : nil))
  }

  @Test func `a stored write does not count as unreplicated`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    _ = fixture.handle(.setRequested(5, RequestID(1)))

    _ = fixture.handle(.stored)

    #expect(fixture.node.stamp.value == 5)
    #expect(fixture.node.replica.unreplicatedWrite == nil)
  }

  @Test(arguments: [
    (size: 2, needsDeadMember: false),
    (size: 3, needsDeadMember: true),
  ])
  func `a node needs to reach a dead member only if its size is not complete without it`(
    size: Int, needsDeadMember: Bool
  ) {
    var fixture = NodeFixture.settled(peers: 2) { $0.size = size }

    fixture.silence(Peer(2))
    fixture.advance(by: .seconds(30))

    #expect(fixture.node.needsToReach(Peer(1).address))
    #expect(fixture.node.needsToReach(Peer(2).address) == needsDeadMember)
    #expect(!fixture.node.needsToReach(Peer(9).address))
  }
}
