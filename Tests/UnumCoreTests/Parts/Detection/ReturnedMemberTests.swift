// In a large cluster, a member that returns from a partition is not believed at once when it accuses others.
//
// It may still list our whole side as dead. So its accusations are ignored for two seconds and four *windows* of 2 ms
// for each member: about 2,650 ms among 80 members. A cluster is large if it has over 64 members.

import Testing

@testable import UnumCore

struct ReturnedMemberTests {
  /// A node that has declared the first of its members dead, and has just heard it refute that.
  private static func afterReturn(members: Int) -> (fixture: NodeFixture, returned: Peer) {
    var fixture = NodeFixture.preloaded(peers: members)
    var peer = fixture.responding.removeFirst()
    fixture.receive(from: Peer(2), rumours: [peer.record(.dead, accuser: Peer(2).address)])
    let isDead = fixture.advance(atMost: .seconds(10)) { $0.node.claim(about: peer.address)?.state == .dead }
    #expect(isDead)
    peer.incarnation += 1
    fixture.responding.append(peer)
    let effects = fixture.receive(from: peer, rumours: [peer.record()])
    #expect(effects.changes(of: peer) == [.alive])
    return (fixture, peer)
  }

  private static let situations = [
    (members: 80, msSinceReturn: 0, isBelieved: false),
    (members: 80, msSinceReturn: 2400, isBelieved: false),
    (members: 80, msSinceReturn: 3000, isBelieved: true),
    (members: 40, msSinceReturn: 0, isBelieved: true),
  ]

  @Test(arguments: [Record.State.suspect, .dead], situations)
  func `a returned member's accusations count only after a few windows, or in a small cluster`(
    state: Record.State, situation: (members: Int, msSinceReturn: Int, isBelieved: Bool)
  ) {
    var (fixture, peer) = Self.afterReturn(members: situation.members)
    fixture.advance(by: .milliseconds(situation.msSinceReturn))

    let effects = fixture.receive(from: peer, rumours: [Peer(3).record(state, accuser: peer.address)])

    #expect(effects.changes(of: Peer(3)) == (situation.isBelieved ? [.suspect] : []))
  }

  @Test func `we refute a returned member's accusation of us, and accept its other news`() {
    var (fixture, peer) = Self.afterReturn(members: 80)
    var accusation = fixture.ownRecord
    accusation.state = .dead

    let effects = fixture.receive(from: peer, rumours: [accusation, Peer(3).record(.left)])

    #expect(fixture.ownRecord.incarnation == accusation.incarnation + 1)
    #expect(effects.changes(of: Peer(3)) == [.left])
  }

  @Test func `a returned member is told if the member that it accuses has refuted already`() {
    var (fixture, peer) = Self.afterReturn(members: 80)
    let outdated = Peer(3).record(.dead, incarnation: Peer(3).incarnation - 1, accuser: peer.address)

    let effects = fixture.receive(from: peer, rumours: [outdated])

    #expect(effects.rumours(about: Peer(3).address) == [Peer(3).record()])
  }

  @Test func `a member that has only refuted a suspicion is believed`() {
    var (fixture, peer) = Self.afterReturn(members: 80)
    fixture.accuse(peer, by: Peer(2))
    peer.incarnation += 1
    fixture.receive(from: peer, rumours: [peer.record()])

    let effects = fixture.accuse(Peer(3), by: peer)

    #expect(effects.changes(of: Peer(3)) == [.suspect])
  }

  @Test func `a member that we still list as dead is not believed either`() {
    var fixture = NodeFixture.preloaded(peers: 80)
    let peer = fixture.responding.removeFirst()
    fixture.receive(from: Peer(2), rumours: [peer.record(.dead, accuser: Peer(2).address)])
    fixture.advance(by: .seconds(10))

    let effects = fixture.accuse(Peer(3), by: peer)

    #expect(effects.changes(of: Peer(3)) == [])
  }
}
