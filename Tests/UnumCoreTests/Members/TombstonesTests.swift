// How long dead and left members stay listed.

import Testing

@testable import UnumCore

@Suite struct TombstonesTests {
  @Test func `a member that left or died is listed for an hour, and then forgotten`() {
    var stage = Stage.settled(4)
    stage.answering.removeAll { [Peer(1), Peer(2)].contains($0) }
    stage.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    #expect(stage.pass(atMost: .seconds(10)) { $0.member(Peer(2))?.status == .dead })
    stage.pass(.seconds(3_580))
    #expect(stage.status.members.map(\.status) == [.alive, .left, .dead, .alive, .alive])
    let forgotten = stage.pass(.seconds(35)).reports.count { if case .memberForgotten = $0 { true } else { false } }
    #expect(forgotten == 2)
    #expect(stage.status.members.map(\.address) == [0, 3, 4].map { Peer($0).address })
  }

  @Test func `a single member that left is also forgotten after an hour`() {
    var stage = Stage()
    stage.join([Peer(1), Peer(2)])
    stage.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    #expect(stage.member(Peer(1))?.status == .left)
    stage.pass(.seconds(3_620))
    #expect(stage.member(Peer(1)) == nil)
  }

  @Test func `a member that leaves with an impossible incarnation is listed no longer than any other`() {
    var stage = Stage { $0.tombstoneLifetime = .seconds(20) }
    var peer = Peer(1)
    peer.incarnation = Stage.wall + 400 * 86_400_000_000
    stage.join([Peer(2), peer])
    #expect(stage.member(peer)?.status == .alive)
    stage.receive(from: peer, rumours: [peer.record(.left)])
    #expect(stage.member(peer)?.status == .left)
    stage.pass(.seconds(30))
    #expect(stage.member(peer) == nil)
  }

  @Test func `the tombstone of an incarnation that no clock can have reached is forgotten after a minute`() {
    for (incarnation, isForgotten) in [(Stage.wall, false), (Stage.wall + 10 * 365 * 86_400_000_000, true)] {
      var stage = Stage.settled(1)
      var absurd = Peer(2)
      absurd.incarnation = incarnation
      stage.join([absurd], answering: false)
      stage.receive(from: absurd, rumours: [absurd.record(.left)])
      #expect(stage.member(absurd)?.status == .left)
      stage.pass(.seconds(75))
      #expect((stage.member(absurd) == nil) == isForgotten)
    }
  }
}
