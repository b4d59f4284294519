import Testing

@testable import UnumCore

struct GracefulLeaveTests {
  private static func left(_ effects: [Effect]) -> [Int] {
    effects.compactMap { if case .left(let confirmed) = $0 { confirmed } else { nil } }
  }

  private static func fixture(_ peers: Int, responding: Bool = true) -> NodeFixture {
    var fixture = NodeFixture()
    if peers > 0 { fixture.join((1...peers).map { Peer($0) }, responding: responding) }
    fixture.advance(by: .milliseconds(300))
    return fixture
  }

  @Test func `a node that is alone leaves at once`() {
    var fixture = Self.fixture(0)
    #expect(Self.left(fixture.handle(.leaveRequested)) == [0])
  }

  @Test func `a node that knows only dead members leaves at once`() {
    var fixture = Self.fixture(1)
    fixture.responding = []
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(1))?.status == .dead })
    #expect(Self.left(fixture.handle(.leaveRequested)) == [0])
  }

  @Test(arguments: [(1, 1), (2, 2), (3, 3), (8, 3)])
  func `a node has left once three members, or all if there are fewer, confirm it`(peers: Int, confirmed: Int) {
    var fixture = Self.fixture(peers)
    let first = fixture.handle(.leaveRequested)
    #expect(Self.left(first) == [])
    #expect(first.sent(.ping).count == min(peers, 4))
    #expect(
      first.sent(.ping).allSatisfy { $0.message.rumours.first == fixture.ownRecord && fixture.ownRecord.state == .left }
    )
    let rest = fixture.timeline(.milliseconds(20))
    #expect(rest.compactMap { Self.left([$0.effect]).first } == [confirmed])
  }

  @Test func `a member that confirms the goodbye repeatedly counts once, and is not told again`() {
    var fixture = Self.fixture(3)
    fixture.responding = [Peer(1)]
    var effects = fixture.handle(.leaveRequested)
    let rest = fixture.timeline(.seconds(3))
    effects += rest.map(\.effect)
    #expect(
      rest.compactMap { entry in Self.left([entry.effect]).first.map { [entry.at, $0] } } == [[1_000, 1]])
    #expect(effects.sent(.ping, to: Peer(1).address).count == 1)
    #expect(effects.sent(.ping, to: Peer(2).address).count == 10)
  }

  @Test func `an ack for a ping from before the goodbye does not confirm it`() throws {
    var fixture = Self.fixture(1, responding: false)
    let asked = try #require(fixture.advance(by: .milliseconds(500)).sent(.ping, to: Peer(1).address).last)
    #expect(Self.left(fixture.handle(.leaveRequested)) == [])
    #expect(Self.left(fixture.receive(.ack, from: Peer(1), nonce: asked.message.nonce)) == [])
    #expect(Self.left(fixture.advance(by: .seconds(3))) == [0])
  }

  @Test func `a node that nobody hears says goodbye ten times, and stops after a second`() {
    var fixture = Self.fixture(5, responding: false)
    var effects = fixture.handle(.leaveRequested)
    let rest = fixture.timeline(.seconds(3))
    #expect(rest.filter { !Self.left([$0.effect]).isEmpty }.map(\.at) == [1_000])
    effects += rest.filter { $0.at <= 1_000 }.map(\.effect)
    #expect(effects.sent(.ping).count == 40)
    #expect(Self.left(rest.map(\.effect)) == [0])
  }

  @Test func `a goodbye carries the last stamp, and says not ready`() {
    var fixture = Self.fixture(3)
    fixture.advance(by: .seconds(2))
    _ = fixture.handle(.setRequested(9, RequestID(1)))
    let effects = fixture.handle(.leaveRequested)
    #expect(effects.sent(.ping).allSatisfy { $0.message.stamp == Stamp(generation: 1, value: 9) })
    #expect(effects.sent.allSatisfy { !$0.message.sender.isAuthoritative })
    #expect(fixture.status.state.isLeaving)
  }

  @Test func `a leaving node accuses nobody, contacts nobody and notifies nobody`() {
    var fixture = Self.fixture(3, responding: false)
    _ = fixture.handle(.leaveRequested)
    let effects = fixture.advance(by: .seconds(20))
    #expect(effects.reports.allSatisfy { if case .memberChanged = $0 { false } else { true } })
    #expect(effects.sent(.join).isEmpty)
    #expect(!effects.contains { if case .notify = $0 { true } else { false } })
  }

  @Test func `asking twice to leave leaves once`() {
    var fixture = Self.fixture(1)
    _ = fixture.handle(.leaveRequested)
    _ = fixture.handle(.leaveRequested)
    #expect(Self.left(fixture.advance(by: .seconds(3))) == [1])
  }

  @Test func `a leaving node whose list is full keeps its own record`() {
    var fixture = NodeFixture { $0.maximumMembers = 5 }
    fixture.join((1...4).map { Peer($0) }, responding: false)
    _ = fixture.handle(.leaveRequested)
    fixture.meet([Peer(9)], reportedBy: Peer(1))
    #expect(fixture.ownRecord.state == .left)
    #expect(fixture.member(Peer(9)) == nil)
    #expect(fixture.status.counters.dropCount(.full) == 1)
  }

  @Test func `a node that accuses a member that said goodbye hears of the goodbye`() {
    var fixture = Self.fixture(3, responding: false)
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    for state in [Record.State.suspect, .dead] {
      let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(state, accuser: Peer(3).address)])
      #expect(effects.sent(.gossip, to: Peer(2).address).first?.message.rumours.first == Peer(1).record(.left))
    }
    // A member that already knows is not told again.
    let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.left)])
    #expect(effects.sent(.gossip, to: Peer(2).address).isEmpty)
  }
}
