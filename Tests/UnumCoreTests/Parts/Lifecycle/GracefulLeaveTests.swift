// A leaving node tells members that it has left (its *goodbye*), until enough of them confirm or a second has passed.
//
// Every 100 ms it sends the goodbye in a ping to up to four members. An ack confirms it, and three confirmations are
// enough. Times in a timeline are milliseconds.

import Testing

@testable import UnumCore

struct GracefulLeaveTests {
  private static func fixture(peers: Int, responding: Bool = true) -> NodeFixture {
    var fixture = NodeFixture()
    if peers > 0 { fixture.join(Peer.numbered(1...peers), responding: responding) }
    fixture.advance(by: .milliseconds(300))
    return fixture
  }

  @Test func `a node that is alone leaves at once`() {
    var fixture = Self.fixture(peers: 0)
    let effects = fixture.handle(.leaveRequested)
    #expect(effects.departures == [.left(confirmed: 0)])
  }

  @Test func `a node that knows only dead members leaves at once`() {
    var fixture = Self.fixture(peers: 1)
    fixture.responding = []
    fixture.advance(until: Peer(1), is: .dead, within: .seconds(10))

    let effects = fixture.handle(.leaveRequested)

    #expect(effects.departures == [.left(confirmed: 0)])
  }

  @Test(arguments: [
    (peers: 1, confirmed: 1),
    (peers: 2, confirmed: 2),
    (peers: 3, confirmed: 3),
    (peers: 8, confirmed: 3),
  ])
  func `a node has left once three members, or all if there are fewer, confirm it`(peers: Int, confirmed: Int) {
    var fixture = Self.fixture(peers: peers)

    let first = fixture.handle(.leaveRequested)
    #expect(first.departures.isEmpty)
    #expect(first.sent(.ping).count == min(peers, 4))
    #expect(fixture.ownRecord.state == .left)
    #expect(first.sent(.ping).allSatisfy { $0.message.rumours.first == fixture.ownRecord })

    let rest = fixture.advance(by: .milliseconds(20))
    #expect(rest.departures == [.left(confirmed: confirmed)])
  }

  @Test func `a member that confirms the goodbye repeatedly counts once, and is not told again`() {
    var fixture = Self.fixture(peers: 3)
    fixture.responding = [Peer(1)]
    var effects = fixture.handle(.leaveRequested)
    let rest = fixture.timeline(.seconds(3))
    effects += rest.effects

    let departureTimes = rest.times { effects in !effects.departures.isEmpty }
    #expect(rest.effects.departures == [.left(confirmed: 1)])
    #expect(departureTimes == [1_000])
    #expect(effects.sent(.ping, to: Peer(1).address).count == 1)
    #expect(effects.sent(.ping, to: Peer(2).address).count == 10)
  }

  @Test func `an ack for a ping from before the goodbye does not confirm it`() throws {
    var fixture = Self.fixture(peers: 1, responding: false)
    let beforeLeave = fixture.advance(by: .milliseconds(500))
    let earlierPing = try #require(beforeLeave.sent(.ping, to: Peer(1).address).last)

    let afterRequest = fixture.handle(.leaveRequested)
    #expect(afterRequest.departures.isEmpty)

    let afterAck = fixture.receive(.ack, from: Peer(1), nonce: earlierPing.message.nonce)
    #expect(afterAck.departures.isEmpty)

    let later = fixture.advance(by: .seconds(3))
    #expect(later.departures == [.left(confirmed: 0)])
  }

  @Test func `a node that nobody hears says goodbye ten times, and stops after a second`() {
    var fixture = Self.fixture(peers: 5, responding: false)
    var effects = fixture.handle(.leaveRequested)
    let rest = fixture.timeline(.seconds(3))
    effects += rest.filter { $0.at <= 1_000 }.effects

    #expect(effects.sent(.ping).count == 40, "ten rounds of four pings")
    #expect(rest.effects.departures == [.left(confirmed: 0)])
    let departureTimes = rest.times { effects in !effects.departures.isEmpty }
    #expect(departureTimes == [1_000])
  }

  @Test func `a goodbye carries the last stamp, and is not authoritative`() {
    var fixture = Self.fixture(peers: 3)
    fixture.advance(by: .seconds(2))
    fixture.requestSet(9)

    let effects = fixture.handle(.leaveRequested)

    #expect(effects.sent(.ping).allSatisfy { $0.message.stamp == fixture.stamp(9) })
    #expect(effects.sent.allSatisfy { !$0.message.sender.isAuthoritative })
    #expect(fixture.status.state.isLeaving)
  }

  @Test func `a leaving node accuses nobody, contacts nobody and notifies nobody`() {
    var fixture = Self.fixture(peers: 3, responding: false)

    _ = fixture.handle(.leaveRequested)
    let effects = fixture.advance(by: .seconds(20))

    #expect(!effects.reports.contains { if case .memberChanged = $0 { true } else { false } })
    #expect(effects.sent(.join).isEmpty)
    #expect(effects.notifyCount == 0)
  }

  @Test func `asking twice to leave leaves once`() {
    var fixture = Self.fixture(peers: 1)
    _ = fixture.handle(.leaveRequested)

    _ = fixture.handle(.leaveRequested)
    let effects = fixture.advance(by: .seconds(3))

    #expect(effects.departures == [.left(confirmed: 1)])
  }

  /// The node's own record says "left", but must not be evicted to make room for a newcomer.
  @Test func `a leaving node whose list is full keeps its own record`() {
    var fixture = NodeFixture { $0.maximumMembers = 5 }
    fixture.join(Peer.numbered(1...4), responding: false)
    _ = fixture.handle(.leaveRequested)

    fixture.meet([Peer(9)], reportedBy: Peer(1))

    #expect(fixture.ownRecord.state == .left)
    #expect(fixture.member(Peer(9)) == nil)
    #expect(fixture.dropCount(.full) == 1)
  }

  @Test func `a peer that accuses a member that has left is told of the goodbye`() {
    var fixture = Self.fixture(peers: 3, responding: false)
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    for state in [Record.State.suspect, .dead] {
      let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(state, accuser: Peer(3).address)])
      let reply = effects.sent(.gossip, to: Peer(2).address).first
      #expect(reply?.message.rumours.first == Peer(1).record(.left))
    }

    // A member that already knows is not told again.
    let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.left)])
    #expect(effects.sent(.gossip, to: Peer(2).address).isEmpty)
  }
}

extension [Effect] {
  /// The effects which say that the node has finished leaving.
  fileprivate var departures: [Effect] { filter { if case .left = $0 { true } else { false } } }
}
