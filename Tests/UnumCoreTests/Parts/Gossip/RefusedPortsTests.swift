import Testing

@testable import UnumCore

@Suite struct RefusedPortsTests {
  private static func fixture(_ peers: Int) -> NodeFixture {
    var fixture = NodeFixture()
    fixture.join((1...peers).map { Peer($0) })
    fixture.pass(.seconds(2))
    return fixture
  }

  private static func untilQuiet(_ fixture: inout NodeFixture) {
    #expect(fixture.pass(atMost: .seconds(8)) { $0.node.detector.probe.attempt == nil })
  }

  /// The members that get notifies, and when.
  private static func notified(_ fixture: inout NodeFixture, for duration: Duration) -> [(at: Int, member: Address)] {
    fixture.timeline(duration).compactMap { at, effect in
      if case .notify(.member(let member, _), _, _) = effect { (at, member) } else { nil }
    }
  }

  @Test func `a refused port shortens neither a running probe nor a suspicion`() {
    var fixture = Self.fixture(5)
    fixture.answering.removeFirst()
    #expect(fixture.pass(atMost: .seconds(8)) { $0.node.detector.probe.attempt?.target == Peer(1).address })
    fixture.time = (fixture.node.detector.probe.attempt?.started.microseconds ?? 0) + 1
    #expect(fixture.handle(.connectionRefused(Peer(1).address)).changes(of: Peer(1)) == [])
    let line = fixture.timeline(.seconds(3)).flatMap { at, effect in [effect].changes(of: Peer(1)).map { (at, $0) } }
    #expect(line.map(\.1) == [.suspect, .dead])
    #expect(line.first?.0 == 350)
    // The suspicion takes its full time, as it would without the refusal.
    #expect((1_650...1_850).contains(line.last?.0 ?? 0), "\(line)")
    for _ in 0..<20 { #expect(fixture.handle(.connectionRefused(Peer(1).address)).changes(of: Peer(1)) == []) }
  }

  @Test func `an active member whose answer is under way is not suspected for its port`() {
    var fixture = Self.fixture(5)
    #expect(fixture.pass(atMost: .seconds(8)) { $0.node.detector.probe.attempt?.target == Peer(1).address })
    #expect(fixture.handle(.connectionRefused(Peer(1).address)).changes(of: Peer(1)) == [])
    #expect(fixture.pass(.seconds(4)).changes(of: Peer(1)) == [])
    #expect(fixture.node.outbox.counters.failedProbes == 0)
    #expect(fixture.status.localHealth == 0)
  }

  @Test func `a refused port makes a node probe that member at once, and only once`() {
    var fixture = Self.fixture(8)
    let refused = Event.connectionRefused(Peer(8).address)
    for isNews in [true, false, false] {
      Self.untilQuiet(&fixture)
      #expect(fixture.handle(refused).sent(.ping, to: Peer(8).address).count == (isNews ? 1 : 0))
      #expect(fixture.pass(.seconds(2)).changes(of: Peer(8)) == [])
    }
    // A delivered notify makes the next refusal news, and so does another process.
    Self.untilQuiet(&fixture)
    _ = fixture.handle(.notifyDelivered(Peer(8).address))
    #expect(fixture.handle(refused).sent(.ping, to: Peer(8).address).count == 1)
    Self.untilQuiet(&fixture)
    var restarted = Peer(8)
    restarted.incarnation += 1
    fixture.receive(from: restarted, rumours: [restarted.record()])
    #expect(fixture.handle(refused).sent(.ping, to: Peer(8).address).count == 1)
    // It does not concern others' ports, nor our own.
    Self.untilQuiet(&fixture)
    #expect(fixture.handle(.connectionRefused(Peer(9).address)).sent.isEmpty)
    #expect(fixture.handle(.connectionRefused(Peer(0).address)).sent.isEmpty)
  }

  @Test func `a refusal while another member is probed makes that member the next`() {
    var fixture = Self.fixture(8)
    #expect(
      fixture.pass(atMost: .seconds(8)) { $0.node.detector.probe.attempt.map { $0.target != Peer(8).address } ?? false }
    )
    #expect(fixture.handle(.connectionRefused(Peer(8).address)).sent.isEmpty)
    let ended = fixture.pass(atMost: .seconds(1)) { $0.node.detector.probe.attempt == nil }
    #expect(ended)
    #expect(fixture.pass(atMost: .seconds(1)) { $0.node.detector.probe.attempt != nil })
    #expect(fixture.node.detector.probe.attempt?.target == Peer(8).address)
  }

  @Test func `a suspect's refused port takes no probe from the others`() {
    var fixture = Self.fixture(5)
    fixture.answering.removeFirst()
    fixture.accuse(Peer(1), by: Peer(2))
    Self.untilQuiet(&fixture)
    _ = fixture.handle(.connectionRefused(Peer(1).address))
    #expect(fixture.node.detector.probe.attempt == nil)
  }

  @Test func `a member whose port refused is posted to after 10, 20, 40 seconds, and others meanwhile`() {
    var fixture = Self.fixture(2)
    var waits: [Int] = []
    for _ in 0..<9 {
      _ = fixture.handle(.connectionRefused(Peer(1).address))
      var milliseconds = 0
      while milliseconds < 700_000 {
        let notified = Self.notified(&fixture, for: .seconds(2))
        milliseconds += 2_000
        #expect(notified.contains { $0.member == Peer(2).address })
        if notified.contains(where: { $0.member == Peer(1).address }) { break }
      }
      waits.append(milliseconds / 1_000)
    }
    let expected = [10, 20, 40, 80, 160, 320, 600, 600, 600]
    #expect(zip(waits, expected).allSatisfy { ($1...$1 + 4).contains($0) }, "\(waits)")
    // After one delivery the node posts to it as usual.
    _ = fixture.handle(.notifyDelivered(Peer(1).address))
    #expect(Self.notified(&fixture, for: .seconds(20)).count { $0.member == Peer(1).address } == 10)
  }

  @Test func `the list of refused ports is bounded, and drops the oldest`() {
    var ports = RefusedPorts()
    let at = { (second: Int) in Instant(microseconds: Int64(second) * 1_000_000) }
    let areNews = (1...601).map { ports.refused(Peer($0).address, incarnation: 1, at: at(0)) }
    #expect(areNews.allSatisfy { $0 })
    #expect(!ports.isBackingOff(Peer(1).address, incarnation: 1, at: at(1)))
    for number in 2...601 { #expect(ports.isBackingOff(Peer(number).address, incarnation: 1, at: at(9))) }
    #expect(!ports.isBackingOff(Peer(601).address, incarnation: 1, at: at(10)))
    #expect(!ports.isBackingOff(Peer(601).address, incarnation: 2, at: at(1)))
  }

  @Test func `local health stays the same when another process answers in place of the target`() throws {
    var fixture = Self.fixture(5)
    fixture.answering.removeAll { $0 == Peer(1) }
    var probing: Sent?
    for _ in 0..<8_000 where probing == nil {
      probing = fixture.pass(.milliseconds(1)).sent(.ping, to: Peer(1).address).first
    }
    let nonce = try #require(probing).message.nonce
    let effects = fixture.receive(.misdirected, from: Peer(9), source: Peer(1).address, nonce: nonce)
    #expect(effects.changes(of: Peer(1)) == [.suspect])
    #expect(fixture.status.localHealth == 0)
  }

  @Test func `a member that has no port for others is not posted to`() {
    var fixture = Self.fixture(2)
    var silent = Peer(1).record(incarnation: Peer(1).incarnation + 1)
    silent.httpPort = 0
    var peer = Peer(1)
    peer.incarnation += 1
    fixture.receive(from: peer, rumours: [silent])
    let notified = Self.notified(&fixture, for: .seconds(20))
    #expect(notified.count == 10)
    #expect(notified.allSatisfy { $0.member == Peer(2).address })
  }

  @Test func `a delivered notify clears a refusal, whether the member is suspect or not`() {
    var fixture = Self.fixture(2)
    _ = fixture.handle(.connectionRefused(Peer(1).address))
    Self.untilQuiet(&fixture)
    var unaccused = fixture
    fixture.accuse(Peer(1), by: Peer(2))
    _ = fixture.handle(.notifyDelivered(Peer(1).address))
    _ = unaccused.handle(.notifyDelivered(Peer(1).address))
    // The next refusal is news to both.
    for var ticker in [fixture.node.gossip.ticker, unaccused.node.gossip.ticker] {
      let isNews = ticker.refused(by: Peer(1).address, unaccused.node.context)
      #expect(isNews)
    }
  }
}
