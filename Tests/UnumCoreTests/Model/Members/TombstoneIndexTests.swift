// How long dead and left members stay listed.

import Testing

@testable import UnumCore

struct TombstoneIndexTests {
  @Test func `a member that left or died is listed for an hour, and then forgotten`() {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.silence(Peer(1))
    fixture.silence(Peer(2))
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])

    fixture.advance(until: Peer(2), is: .dead, within: .seconds(10))
    // Stop shortly before the hour is over. The list begins with the node itself.
    fixture.advance(by: .seconds(3_580))
    #expect(fixture.status.members.map(\.status) == [.alive, .left, .dead, .alive, .alive])

    let reports = fixture.advance(by: .seconds(35)).reports
    let forgotten = reports.count { if case .memberForgotten = $0 { true } else { false } }
    #expect(forgotten == 2)
    #expect(fixture.status.members.map(\.address) == [0, 3, 4].map { Peer($0).address })
  }

  @Test(arguments: [(daysAhead: 0, finalStatus: MemberStatus.left), (daysAhead: 3650, finalStatus: nil)])
  func `the tombstone of an incarnation that no clock can have reached is forgotten after a minute`(
    daysAhead: Int, finalStatus: MemberStatus?
  ) {
    var fixture = NodeFixture.settled(peers: 1)
    var peer = Peer(2)
    let clockError = Duration.seconds(daysAhead * 86_400)
    // A member's first incarnation is its clock at the start, in microseconds.
    peer.incarnation = NodeFixture.wall + UInt64(clockError.microseconds)
    fixture.join([peer], responding: false)

    fixture.receive(from: peer, rumours: [peer.record(.left)])
    #expect(fixture.member(peer)?.status == .left)

    fixture.advance(by: .seconds(75))
    #expect(fixture.member(peer)?.status == finalStatus)
  }
}
