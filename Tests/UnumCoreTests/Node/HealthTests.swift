// When a node is cut off, cannot force a write, or holds the only copy of one.

import Testing

@testable import UnumCore

struct HealthTests {
  @Test(
    arguments: [
      (5, 3, .synchronised), (5, 2, .alone), (4, 3, .synchronised), (4, 2, .alone), (2, 1, .alone), (1, 1, .first),
      (nil, 2, .synchronised), (nil, 1, .alone),
    ] as [(Int?, Int, Connectivity)])
  func `a node is cut off without a majority of the size, or else without any member`(
    size: Int?, active: Int, expected: Connectivity
  ) {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = size }
    fixture.responding.removeLast(5 - active)
    fixture.advance(by: .seconds(60))
    let health = fixture.node.health
    #expect(health.state == .ready(expected))
    #expect(health.activeCount == active)
    #expect(health.state.isCutOff == (expected == .alone))
    #expect(fixture.handle(.setRequested(5, RequestID(1))).results == [.done(Stamp(generation: 1, value: 5))])
    fixture.join([Peer(9)])
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `with voters only they count, whatever the size`() {
    var voting = VoterFixture.seated { $0.size = 9 }
    voting.leave(Peer(2))
    #expect(!voting.fixture.node.health.state.isCutOff)
    voting.fixture.join((30..<36).map { Peer($0) })
    #expect(voting.leave(Peer(1)).contains(.publishState(.ready(.alone))))
    _ = voting.fixture.handle(.storeFailed("no room"))
    #expect(voting.fixture.node.health.state.isCutOff, "another fault does not hide it")
  }

  @Test func `a first node is not cut off, and neither is one that still waits`() {
    for size in [nil, 3] as [Int?] {
      var fixture = NodeFixture { $0.size = size }
      fixture.advance(by: .seconds(10))
      #expect(!fixture.node.health.state.isCutOff)
    }
  }

  @Test func `a write cannot be forced until the clock is within a second of the stamp`() {
    var fixture = NodeFixture(restored: Stamp(generation: NodeFixture.wall / 1000 + 5_000, value: 1))
    #expect(fixture.node.health.cannotForceReason == .stampAhead(milliseconds: 5_000))
    fixture.advance(by: .seconds(4))
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.health.cannotForceReason == nil)
  }

  @Test func `an unset clock is a fault only without voters`() {
    let plain = NodeFixture { $0.released = NodeFixture.wall + 60_000_000 }
    let voting = VoterFixture.seated { $0.released = NodeFixture.wall + 60_000_000 }
    #expect(plain.node.health.cannotForceReason == .beforeRelease)
    #expect(voting.fixture.node.health.cannotForceReason == nil)
  }

  @Test func `a write is unreplicated until a member is seen to hold it`() {
    var fixture = NodeFixture.settled(peers: 1)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var member = Peer(1)
    var unverifiedPeer = Peer(9)
    unverifiedPeer.stamp = fixture.node.stamp
    for peer in [member, unverifiedPeer] { fixture.receive(from: peer) }
    #expect(fixture.node.replica.unreplicatedWrite == Stamp(generation: 1, value: 5))
    member.stamp = fixture.node.stamp
    fixture.receive(from: member)
    #expect(fixture.node.replica.unreplicatedWrite == nil)
  }

  @Test(arguments: [4, 6] as [Int64])
  func `a write stays unreplicated if a member's concurrent write loses to it`(value: Int64) {
    var fixture = NodeFixture.settled(peers: 1)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var member = Peer(1)
    member.stamp = Stamp(generation: 1, value: value)
    fixture.receive(from: member)
    #expect(fixture.node.replica.unreplicatedWrite == (value < 5 ? Stamp(generation: 1, value: 5) : nil))
  }

  @Test func `a write on the disk is not unreplicated`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    _ = fixture.handle(.stored)
    #expect(fixture.node.stamp.value == 5)
    #expect(fixture.node.replica.unreplicatedWrite == nil)
  }

  @Test(arguments: [2, 3]) func `a node with all members of its size needs to reach only those`(size: Int) {
    var fixture = NodeFixture.settled(peers: 2) { $0.size = size }
    fixture.responding.removeLast()
    fixture.advance(by: .seconds(30))
    #expect(fixture.node.needsToReach(Peer(1).address))
    #expect(fixture.node.needsToReach(Peer(2).address) == (size == 3))
    #expect(!fixture.node.needsToReach(Peer(9).address))
  }
}
