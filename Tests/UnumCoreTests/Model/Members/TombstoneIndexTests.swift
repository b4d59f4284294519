// How long dead and left members stay listed.

import Testing

@testable import UnumCore

struct TombstoneIndexTests {
  @Test func `a member that left or died is listed for an hour, and then forgotten`() {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.responding.removeAll { [Peer(1), Peer(2)].contains($0) }
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(2))?.status == .dead })
    fixture.advance(by: .seconds(3_580))
    #expect(fixture.status.members.map(\.status) == [.alive, .left, .dead, .alive, .alive])
    let forgotten = fixture.advance(by: .seconds(35)).reports.count {
      if case .memberForgotten = $0 { true } else { false }
    }
    #expect(forgotten == 2)
    #expect(fixture.status.members.map(\.address) == [0, 3, 4].map { Peer($0).address })
  }

  @Test func `the tombstone of an incarnation that no clock can have reached is forgotten after a minute`() {
    for (incarnation, isForgotten) in [(NodeFixture.wall, false), (NodeFixture.wall + 10 * 365 * 86_400_000_000, true)]
    {
      var fixture = NodeFixture.settled(peers: 1)
      var absurd = Peer(2)
      absurd.incarnation = incarnation
      fixture.join([absurd], responding: false)
      fixture.receive(from: absurd, rumours: [absurd.record(.left)])
      #expect(fixture.member(absurd)?.status == .left)
      fixture.advance(by: .seconds(75))
      #expect((fixture.member(absurd) == nil) == isForgotten)
    }
  }
}
