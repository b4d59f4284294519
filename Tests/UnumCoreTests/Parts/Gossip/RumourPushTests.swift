// The budget for news of members. `StampPushTests` has the rounds of a single change.
//
// A *round* pushes to four members. The budget is a burst of 48 datagrams, and then 20 a second, which is one round
// every 200 ms. A cluster is large if it has over 64 members.

import Testing

@testable import UnumCore

struct RumourPushTests {
  private static let indexOfPeer2 = 1

  /// A node with this many members, and no rumours to send.
  private static func fixture(members: Int) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: members) { $0.notifyInterval = .seconds(1000) }
    fixture.advance(by: .seconds(3))
    return fixture
  }

  /// The record with which a peer returns from a restart.
  private static func restart(_ number: Int) -> Record { Peer(number).inNextIncarnation.record() }

  /// Peer 2 raises its incarnation, and peer 1 tells the node.
  private static func reportNewIncarnation(to fixture: inout NodeFixture) -> [Effect] {
    fixture.responding[indexOfPeer2].incarnation += 1
    return fixture.receive(from: Peer(1), rumours: [fixture.responding[indexOfPeer2].record()])
  }

  @Test func `changes that keep coming cost twenty datagrams a second, and none waits for long`() {
    var fixture = Self.fixture(members: 10)
    var pushes = 0

    var lastPushTime = fixture.elapsed
    for _ in 1...1000 {
      var effects = Self.reportNewIncarnation(to: &fixture)
      effects += fixture.advance(by: .milliseconds(5))
      let sent = effects.sent(.gossip)
      pushes += sent.count
      if !sent.isEmpty { lastPushTime = fixture.elapsed }
      #expect(fixture.elapsed - lastPushTime <= .milliseconds(205))
    }

    // The burst and five seconds' worth.
    #expect((140...150).contains(pushes))
  }

  @Test func `hundreds of changes at once take as many rounds as they fill, and each is pushed`() {
    var fixture = Self.fixture(members: 241)

    var effects: [Effect] = []
    // Peer 1 reports that all 240 others have restarted, 30 in each datagram.
    for first in stride(from: 2, to: 242, by: 30) {
      effects += fixture.receive(from: Peer(1), rumours: (first..<first + 30).map { Self.restart($0) })
    }
    // Their own acks must have the new incarnations too.
    for index in 1..<241 { fixture.responding[index].incarnation += 1 }
    effects += fixture.advance(by: .seconds(3))

    // A round counts for 24 changes, so 240 take ten rounds. A large cluster has no repeats.
    let pushes = effects.sent(.gossip)
    #expect(pushes.count == 10 * Settings().fanout)
    #expect(Set(pushes.flatMap(\.message.rumours).map(\.address)).count == 240)
  }

  @Test(arguments: [(members: 10, gapMs: 1), (members: 70, gapMs: 40)])
  func `in a large cluster, a change waits a moment if another has just been pushed`(members: Int, gapMs: Int) throws {
    var fixture = Self.fixture(members: members)

    let effects = fixture.receive(from: Peer(1), rumours: [Self.restart(2)])
    #expect(effects.sent(.gossip).count == 4)

    fixture.receive(from: Peer(1), rumours: [Self.restart(3)])
    let timeline = fixture.timeline(.milliseconds(50))
    #expect(timeline.sendTimes(of: .gossip).first == gapMs)
  }

  @Test func `repeats leave room for the first round of the next change`() {
    var fixture = Self.fixture(members: 10)
    for _ in 1...50 {
      let effects = Self.reportNewIncarnation(to: &fixture)
      #expect(effects.sent(.gossip).count == 4)
      fixture.advance(by: .milliseconds(250))
    }
  }

  /// Peer 2 becomes suspect, and is alive again a second later. Returns which of these two changes were pushed.
  private static func flap(_ fixture: inout NodeFixture, hasEvidence: Bool = false) -> [Record.State] {
    var record = fixture.responding[indexOfPeer2].record(.suspect, accuser: Peer(1).address)
    record.hasEvidence = hasEvidence
    let suspicion = fixture.receive(from: Peer(1), rumours: [record])
    fixture.advance(by: .seconds(1))
    let refutation = reportNewIncarnation(to: &fixture)
    fixture.advance(by: .seconds(1))

    var pushed: [Record.State] = []
    if !suspicion.sent(.gossip).isEmpty { pushed.append(.suspect) }
    if !refutation.sent(.gossip).isEmpty { pushed.append(.alive) }
    return pushed
  }

  @Test func `a member that keeps flapping causes no more pushes, until it has been steady for a while`() {
    var fixture = Self.fixture(members: 10)
    fixture.advance(by: .seconds(10))

    let pushedAtFirst = (0..<4).map { _ in Self.flap(&fixture) }
    #expect(pushedAtFirst == [[.suspect, .alive], [.suspect, .alive], [], []])

    // Evidence of a crash, a port that refuses connections, is pushed even so.
    let pushedWithEvidence = Self.flap(&fixture, hasEvidence: true)
    #expect(pushedWithEvidence == [.suspect])

    fixture.advance(by: .seconds(10))
    let pushedAfterPause = Self.flap(&fixture)
    #expect(pushedAfterPause == [.suspect, .alive])
  }

  @Test func `of newcomers that follow each other only the first is pushed, and the others are piggybacked`() {
    var fixture = Self.fixture(members: 10)

    var effects: [Effect] = []
    for peer in Peer.numbered(20..<30) {
      effects += fixture.join([peer])
      effects += fixture.advance(by: .milliseconds(500))
    }

    #expect(effects.sent(.gossip).count == 12, "three rounds of four pushes")
    #expect(!effects.rumours(about: Peer(29).address).isEmpty)
  }

  @Test func `in a large cluster a newcomer is announced only if it comes alone`() {
    var fixture = Self.fixture(members: 70)

    var effects = fixture.join([Peer(200), Peer(201)])
    effects += fixture.advance(by: .seconds(1))

    #expect(effects.changes(of: Peer(201)) == [.alive])
    #expect(effects.rumours(about: Peer(201).address).isEmpty)
    #expect(effects.sent(.gossip).count == 4)
    #expect(!effects.rumours(about: Peer(200).address).isEmpty)
  }
}
