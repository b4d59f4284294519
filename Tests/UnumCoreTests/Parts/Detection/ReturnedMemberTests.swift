// In a large cluster, a member that returns from a partition is not believed at once when it accuses others.

import Testing

@testable import UnumCore

struct ReturnedMemberTests {
  /// A node that has declared the first of its members dead, and has just heard it refute that.
  private static func afterReturn(members: Int) -> (fixture: NodeFixture, returned: Peer) {
    var fixture = NodeFixture.preloaded(peers: members)
    var peer = fixture.responding.removeFirst()
    fixture.receive(from: Peer(2), rumours: [peer.record(.dead, accuser: Peer(2).address)])
    #expect(fixture.advance(atMost: .seconds(10)) { $0.node.claim(about: peer.address)?.state == .dead })
    peer.incarnation += 1
    fixture.responding.append(peer)
    #expect(fixture.receive(from: peer, rumours: [peer.record()]).changes(of: peer) == [.alive])
    return (fixture, peer)
  }

  @Test(
    arguments: [Record.State.suspect, .dead], [(80, 0, false), (80, 2400, false), (80, 3000, true), (40, 0, true)])
  func `its accusations count only after a few windows, or in a small cluster`(
    state: Record.State, situation: (members: Int, milliseconds: Int, isBelieved: Bool)
  ) {
    var (fixture, peer) = Self.afterReturn(members: situation.members)
    fixture.advance(by: .milliseconds(situation.milliseconds))
    let effects = fixture.receive(from: peer, rumours: [Peer(3).record(state, accuser: peer.address)])
    #expect(effects.changes(of: Peer(3)) == (situation.isBelieved ? [.suspect] : []))
  }

  @Test func `we refute what it says of us, and take its other news`() {
    var (fixture, peer) = Self.afterReturn(members: 80)
    var accusation = fixture.ownRecord
    accusation.state = .dead
    let effects = fixture.receive(from: peer, rumours: [accusation, Peer(3).record(.left)])
    #expect(fixture.ownRecord.incarnation == accusation.incarnation + 1)
    #expect(effects.changes(of: Peer(3)) == [.left])
  }

  @Test func `it is told if the accused has refuted already`() {
    var (fixture, peer) = Self.afterReturn(members: 80)
    let outdated = Peer(3).record(.dead, incarnation: Peer(3).incarnation - 1, accuser: peer.address)
    #expect(fixture.receive(from: peer, rumours: [outdated]).rumours(about: Peer(3).address) == [Peer(3).record()])
  }

  @Test func `a member that has only refuted a suspicion is believed`() {
    var (fixture, peer) = Self.afterReturn(members: 80)
    fixture.accuse(peer, by: Peer(2))
    peer.incarnation += 1
    fixture.receive(from: peer, rumours: [peer.record()])
    #expect(fixture.accuse(Peer(3), by: peer).changes(of: Peer(3)) == [.suspect])
  }

  @Test func `a member that we still list as dead is not believed either`() {
    var fixture = NodeFixture.preloaded(peers: 80)
    let peer = fixture.responding.removeFirst()
    fixture.receive(from: Peer(2), rumours: [peer.record(.dead, accuser: Peer(2).address)])
    fixture.advance(by: .seconds(10))
    #expect(fixture.accuse(Peer(3), by: peer).changes(of: Peer(3)) == [])
  }
}
