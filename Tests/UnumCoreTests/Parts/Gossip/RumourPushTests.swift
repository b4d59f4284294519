// The budget for news of members. `StampPushTests` has the rounds of a single change.

import Testing

@testable import UnumCore

struct RumourPushTests {
  /// A node with so many members, which have nothing to tell.
  private static func fixture(_ members: Int) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: members) { $0.notifyInterval = .seconds(1000) }
    fixture.advance(by: .seconds(3))
    return fixture
  }

  private static func restart(_ number: Int, times: UInt64 = 1) -> Record {
    Peer(number).record(incarnation: Peer(number).incarnation + times)
  }

  @Test func `changes that keep coming cost twenty datagrams a second, and none waits for long`() {
    var fixture = Self.fixture(10)
    var pushes = 0
    var lastNews = 0
    for number in 1...1000 {
      let record = Self.restart(2, times: UInt64(number))
      fixture.responding[1].incarnation = record.incarnation
      let sent = (fixture.receive(from: Peer(1), rumours: [record]) + fixture.advance(by: .milliseconds(5))).sent(
        .gossip)
      pushes += sent.count
      if !sent.isEmpty { lastNews = number }
      #expect(number - lastNews <= 41)
    }
    // The burst and five seconds' worth.
    #expect((140...150).contains(pushes), "\(pushes)")
  }

  @Test func `hundreds of changes at once take as many rounds as they fill, and each is pushed`() {
    var fixture = Self.fixture(241)
    var effects: [Effect] = []
    for first in stride(from: 2, to: 242, by: 30) {
      effects += fixture.receive(from: Peer(1), rumours: (first..<first + 30).map { Self.restart($0) })
    }
    for index in 1..<241 { fixture.responding[index].incarnation += 1 }
    let pushes = (effects + fixture.advance(by: .seconds(3))).sent(.gossip)
    // One round for the first datagram, and nine for the others. A large cluster has no repeats.
    #expect(pushes.count == 4 * 10)
    #expect(Set(pushes.flatMap(\.message.rumours).map(\.address)).count == 240)
  }

  @Test(arguments: [(10, 1), (70, 40)])
  func `in a large cluster, a change waits a moment if another has just been pushed`(members: Int, gap: Int) throws {
    var fixture = Self.fixture(members)
    #expect(fixture.receive(from: Peer(1), rumours: [Self.restart(2)]).sent(.gossip).count == 4)
    fixture.receive(from: Peer(1), rumours: [Self.restart(3)])
    #expect(fixture.timeline(.milliseconds(50)).first { ![$0.effect].sent(.gossip).isEmpty }?.at == gap)
  }

  @Test func `repeats leave room for the first round of the next change`() {
    var fixture = Self.fixture(10)
    for number in 1...50 {
      let record = Self.restart(2, times: UInt64(number))
      fixture.responding[1].incarnation = record.incarnation
      #expect(fixture.receive(from: Peer(1), rumours: [record]).sent(.gossip).count == 4)
      fixture.advance(by: .milliseconds(250))
    }
  }

  /// Whether a suspicion of a member is pushed, and whether its refutation is, a second later.
  private static func flap(_ fixture: inout NodeFixture, hasEvidence: Bool = false) -> [Bool] {
    var record = fixture.responding[1].record(.suspect, accuser: Peer(1).address)
    record.hasEvidence = hasEvidence
    let suspicion = fixture.receive(from: Peer(1), rumours: [record])
    fixture.advance(by: .seconds(1))
    fixture.responding[1].incarnation += 1
    let refutation = fixture.receive(from: Peer(1), rumours: [fixture.responding[1].record()])
    fixture.advance(by: .seconds(1))
    return [suspicion, refutation].map { !$0.sent(.gossip).isEmpty }
  }

  @Test func `a member that keeps flapping causes no more pushes, until it has been steady for a while`() {
    var fixture = Self.fixture(10)
    fixture.advance(by: .seconds(10))
    #expect(
      (0..<4).map { _ in Self.flap(&fixture) } == [[true, true], [true, true], [false, false], [false, false]])
    #expect(Self.flap(&fixture, hasEvidence: true) == [true, false])
    fixture.advance(by: .seconds(10))
    #expect(Self.flap(&fixture) == [true, true])
  }

  @Test func `of newcomers that follow each other only the first is pushed, and the others ride along`() {
    var fixture = Self.fixture(10)
    var effects: [Effect] = []
    for number in 20..<30 { effects += fixture.join([Peer(number)]) + fixture.advance(by: .milliseconds(500)) }
    #expect(effects.sent(.gossip).count == 12)
    #expect(!effects.rumours(about: Peer(29).address).isEmpty)
  }

  @Test func `in a large cluster a newcomer is announced only if it comes alone`() {
    var fixture = Self.fixture(70)
    let effects = fixture.join([Peer(200), Peer(201)]) + fixture.advance(by: .seconds(1))
    #expect(effects.changes(of: Peer(201)) == [.alive])
    #expect(effects.rumours(about: Peer(201).address).isEmpty)
    #expect(effects.sent(.gossip).count == 4)
    #expect(!effects.rumours(about: Peer(200).address).isEmpty)
  }
}
