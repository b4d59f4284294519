// A client asks for the cluster's status: whom the node pings, how often, and what it makes of the acks.

import Testing

@testable import UnumCore

struct StatusPollerTests {
  private static let cutOff = AlarmSet(kinds: [.cutOff])

  /// A node that probes nobody, so that all its pings are for clients.
  private static func quiet(_ peers: Int) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: peers)
    fixture.node.detector.probe.stop()
    fixture.advance(by: .seconds(6))
    return fixture
  }

  @Test func `a round asks each member once and shows its alarms, and then nothing is sent`() {
    var fixture = Self.quiet(3)
    fixture.responding[1].alarms = Self.cutOff
    let effects = fixture.ask()
    #expect(effects.pinged == fixture.responding.map(\.address))
    #expect(effects.rounds == [1])
    #expect(fixture.polled.map(\.convergence) == [nil, .current, .current, .current])
    #expect(fixture.polled.map(\.alarms) == [[], [], ["cut_off"], []])
    let later = fixture.advance(by: .seconds(10))
    #expect(later.pinged.isEmpty)
    #expect(later.rounds.isEmpty)
    #expect(fixture.node.replica.poller.deadline == .distantFuture)
  }

  @Test func `clients share a round`() {
    var fixture = Self.quiet(3)
    let effects = (1...100).flatMap { _ in fixture.handle(.statusRequested) } + fixture.advance(by: .seconds(3))
    #expect(effects.pinged.count == 3)
    #expect(effects.rounds == [1])
    #expect(fixture.node.wantedStatusRound == 1)
  }

  @Test func `a client that asks in a loop costs a member one ping a second, and sees an alarm end`() {
    var fixture = Self.quiet(1)
    fixture.responding[0].alarms = Self.cutOff
    fixture.ask()
    fixture.responding[0].alarms = []
    let effects = (1...99).flatMap { _ in fixture.ask() }
    #expect(effects.pinged.isEmpty && effects.rounds.count == 99 && fixture.polled[1].alarms == ["cut_off"])
    #expect(fixture.ask().pinged.count == 1 && fixture.polled[1].alarms.isEmpty)
  }

  @Test func `a reply does not serve for a later stamp, or for another process`() {
    var fixture = Self.quiet(2)
    fixture.ask()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(fixture.ask().pinged.count == 2)
    fixture.responding[0].incarnation += 1
    fixture.receive(from: fixture.responding[0], rumours: [fixture.responding[0].record()])
    fixture.advance(by: .milliseconds(100))
    #expect(fixture.ask().pinged == [Peer(1).address])
  }

  @Test func `a round pings 64 members at once, and then 400 a second`() {
    var fixture = Self.quiet(500)
    #expect(fixture.handle(.statusRequested).pinged.count == 64)
    #expect(fixture.advance(by: .seconds(1)).pinged.count == 400)
    let rest = fixture.advance(by: .milliseconds(100))
    #expect(rest.pinged.count == 36)
    #expect(rest.rounds == [1])
  }

  @Test func `the rate limit also holds if each request follows a write`() {
    var fixture = Self.quiet(60)
    let effects = (1...100).flatMap { fixture.handle(.setRequested(5, RequestID(UInt64($0)))) + fixture.ask() }
    #expect((400...464).contains(effects.pinged.count))
  }

  @Test func `a waiting write gets its pings during a round, which ends all the same`() {
    var fixture = Self.quiet(100)
    fixture.responding = []
    fixture.ask()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    let wait = Event.copiesWanted(fixture.node.stamp, .all, within: .seconds(10), RequestID(2))
    #expect(fixture.handle(wait).pinged.count == 64)
    #expect(fixture.advance(by: .milliseconds(10)).pinged.isEmpty, "the round waits for the rate limit")
    #expect(fixture.advance(by: .seconds(2)).rounds == [1])
  }

  @Test func `a silent member is asked six times, and is unheard whatever it has said before`() {
    var fixture = Self.quiet(2)
    fixture.ask(thenWait: .seconds(1))
    fixture.responding.removeLast()
    let effects = fixture.ask(thenWait: .milliseconds(1_499))
    #expect(effects.sent(.ping, to: Peer(2).address).count == 6)
    #expect(effects.pinged.count == 7)
    #expect(effects.rounds.isEmpty)
    #expect(fixture.advance(by: .milliseconds(1)).rounds == [2])
    #expect(fixture.member(Peer(2))?.convergence == .current && fixture.polled[2].convergence == .unheard)
  }

  @Test func `a round does not wait for a member that has left`() {
    var fixture = Self.quiet(2)
    fixture.responding.removeLast()
    fixture.ask()
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    #expect(fixture.advance(by: .milliseconds(10)).rounds == [1] && fixture.polled[2].convergence == nil)
  }

  @Test func `a member that joins during a round is asked too`() {
    var fixture = Self.quiet(1)
    _ = fixture.handle(.statusRequested)
    fixture.join([Peer(2)])
    #expect(fixture.advance(by: .milliseconds(300)).rounds == [1])
    #expect(fixture.polled[2].convergence == .current)
  }

  @Test func `a member that joins between two passes costs no other member an extra ping`() {
    var fixture = Self.quiet(1)
    fixture.join([Peer(3)])
    fixture.advance(by: .seconds(6))
    fixture.responding.removeLast()
    fixture.ask()
    fixture.join([Peer(2)])
    #expect(fixture.advance(by: .milliseconds(100)).sent(.ping, to: Peer(3).address).isEmpty)
    #expect(fixture.advance(by: .milliseconds(200)).sent(.ping, to: Peer(3).address).count == 1)
  }

  @Test func `a member that withholds its alarms is asked again`() {
    var fixture = Self.quiet(1)
    fixture.responding[0].alarms = nil
    #expect(fixture.ask().rounds.isEmpty)
    fixture.responding[0].alarms = Self.cutOff
    #expect(fixture.advance(by: .milliseconds(250)).rounds == [1] && fixture.polled[1].alarms == ["cut_off"])
  }

  @Test(arguments: [
    (Stamp(generation: 0, value: 43), Convergence.behind), (Stamp(generation: 1, value: 0), .current),
    (Stamp(generation: Stamp.maximumGeneration, value: 0), .unheard), (.minimum, .unheard),
  ])
  func `only a stamp that we would take counts as a later one`(stamp: Stamp, expected: Convergence) throws {
    var fixture = Self.quiet(1)
    var peer = fixture.responding.removeLast()
    peer.stamp = stamp
    peer.isAuthoritative = false
    let ping = try #require(fixture.ask().sent(.ping).first)
    fixture.receive(.ack, from: peer, nonce: ping.message.nonce)
    fixture.advance(by: .seconds(2))
    #expect(fixture.node.polledStatus(of: .initial, at: fixture.now).members[1].convergence == expected)
  }

  @Test func `a late reply to an earlier ping does not hide an alarm`() throws {
    var fixture = Self.quiet(1)
    var peer = fixture.responding.removeLast()
    let pings = fixture.ask(thenWait: .milliseconds(255)).sent(.ping)
    try #require(pings.count == 2)
    peer.alarms = Self.cutOff
    fixture.receive(.ack, from: peer, nonce: pings[1].message.nonce)
    peer.alarms = []
    fixture.receive(.ack, from: peer, nonce: pings[0].message.nonce)
    #expect(fixture.advance(by: .milliseconds(10)).rounds == [1] && fixture.polled[1].alarms == ["cut_off"])
  }

  @Test func `a presumed member gets four pings a second, however often clients write and ask`() throws {
    var fixture = Self.quiet(70)
    let crowd = (1000..<1030).map { Peer($0) }
    fixture.responding += crowd
    fixture.receive(from: Peer(1), rumours: crowd.map { $0.record() })
    fixture.advance(by: .milliseconds(800))
    let victim = try #require(crowd.first { fixture.node.context.isPresumed($0.address) }).address
    fixture.responding.removeAll { $0.address == victim }
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var effects = fixture.handle(.copiesWanted(fixture.node.stamp, .all, within: .seconds(2), RequestID(2)))
    for _ in 1...99 { effects += fixture.ask() }
    #expect((1...4).contains(effects.sent(.ping, to: victim).count))
  }

  @Test func `a write during a round changes nothing for its clients, and later ones get the next round`() {
    var fixture = Self.quiet(2)
    _ = fixture.handle(.statusRequested)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(fixture.ask().rounds == [1])
    #expect(fixture.node.wantedStatusRound == 2)
    let first = fixture.node.polledStatus(of: .initial, at: fixture.now)
    #expect(first.stamp == .initial)
    #expect(first.convergence.current == 2)
    #expect(fixture.advance(by: .seconds(1)).rounds == [2])
    #expect(fixture.polled.map(\.convergence) == [nil, .current, .current])
  }
}

extension NodeFixture {
  /// Asks for the status, and lets time pass: by default enough for a round in which all respond.
  @discardableResult
  fileprivate mutating func ask(thenWait time: Duration = .milliseconds(10)) -> [Effect] {
    handle(.statusRequested) + advance(by: time)
  }

  /// The members as the last round has found them, this node first.
  fileprivate var polled: [Member] { node.polledStatus(of: node.stamp, at: now).members }
}

extension [Effect] {
  fileprivate var pinged: [Address] { sent(.ping).map(\.to) }
  fileprivate var rounds: [UInt64] { compactMap { if case .publishStatus(let round) = $0 { round } else { nil } } }
}
