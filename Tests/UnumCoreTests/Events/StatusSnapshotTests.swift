// What a node says about its members and their copies.
//
// A member is *current* if it has reported the node's stamp, *behind* if it has reported an older one since the node's
// stamp changed, and otherwise *unheard*.

import Testing

@testable import UnumCore

struct StatusSnapshotTests {
  @Test func `the member list is published after a member's restart, but not after plain gossip`() {
    var fixture = NodeFixture.settled(peers: 2)

    var effects = fixture.receive(from: Peer(1))
    #expect(!effects.contains(.publishMembers))

    let restarted = Peer(1).record(incarnation: Peer(1).incarnation + 5)
    effects = fixture.receive(from: Peer(2), rumours: [restarted])
    #expect(effects.contains(.publishMembers))
  }

  @Test func `members count as current, behind or unheard, by what they sent since the write`() {
    var fixture = NodeFixture { $0.pushes = [] }

    fixture.join([Peer(1), Peer(2), Peer(3)], responding: false)
    // A node without seeds holds back writes for its first 1.5 seconds.
    fixture.advance(by: .milliseconds(1_600))
    #expect(fixture.status.convergence.current == 3)

    // A datagram in the same instant as the write does not count as later than the write.
    fixture.receive(from: Peer(3))
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    #expect(fixture.status.convergence.unheard == 3)

    fixture.skipTime(.microseconds(10))
    var current = Peer(1)
    current.stamp = fixture.node.stamp
    fixture.receive(from: current)
    fixture.receive(from: Peer(2))
    #expect(fixture.member(Peer(1))?.convergence == .current)
    #expect(fixture.member(Peer(2))?.convergence == .behind)
    #expect(fixture.member(Peer(3))?.convergence == .unheard)
    #expect(fixture.status.members.first { $0.isSelf }?.convergence == nil)
  }

  @Test func `the status shows how long ago a member was heard`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1)], responding: false)
    fixture.skipTime(.milliseconds(300))
    let heard = try #require(fixture.member(Peer(1))?.lastHeard)

    #expect(heard == .milliseconds(300))
  }

  @Test(arguments: [
    (incarnationLead: UInt64(0), status: MemberStatus.dead),
    (incarnationLead: 1, status: .replaced),
  ])
  func `a dead member is replaced only by a higher incarnation under its name`(
    incarnationLead: UInt64, status: MemberStatus
  ) {
    var fixture = NodeFixture.settled(peers: 3)
    let dead = Peer(1)

    fixture.responding.removeAll { $0 == dead }
    let isDead = fixture.advance(atMost: .seconds(20)) { $0.member(dead)?.status == .dead }
    #expect(isDead)

    var successor = Peer(4)
    successor.name = dead.name
    successor.incarnation = dead.incarnation + incarnationLead
    fixture.join([successor])
    #expect(fixture.member(dead)?.status == status)
  }
}
