import Testing

@testable import UnumCore

struct SuspicionTests {
  private static func suspicion(accusers: Int, isConfirmed: Bool = false, multiplier: Double = 1) -> Suspicion {
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: Peer(2).address, isReportedDead: isConfirmed, missedPings: 0,
      timeoutMultiplier: multiplier, firstPingDelay: .zero, at: start)
    for number in 1..<max(accusers, 1) {
      _ = suspicion.confirm(by: Peer(2 + number).address, confirmationsNeeded: 8, at: Instant(microseconds: 0))
    }
    return suspicion
  }

  private static func milliseconds(_ suspicion: Suspicion, wanted: Int = 2) -> Int64 {
    (suspicion.expiry(confirmationsNeeded: wanted, Settings()) - start).microseconds / 1000
  }

  @Test func `the time to refute shrinks with the logarithm of the confirmations`() {
    // Lifeguard's formula with 1.4 s, 0.5 s and two confirmations: 1400 - 900 * log(c + 1) / log(3).
    #expect(Self.milliseconds(Self.suspicion(accusers: 1)) == 1_400)
    #expect(Self.milliseconds(Self.suspicion(accusers: 2)) == 832)
    #expect(Self.milliseconds(Self.suspicion(accusers: 3)) == 500)
    #expect(Self.milliseconds(Self.suspicion(accusers: 8)) == 500)
  }

  @Test func `where nobody can confirm, the time is the minimum`() {
    #expect(Self.milliseconds(Self.suspicion(accusers: 1), wanted: 0) == 500)
  }

  /// Kernels queue datagrams until they know the way to a machine. Nodes that took this for its distance once took
  /// four seconds longer than others to declare its death.
  @Test func `acks that were held up do not delay a death`() throws {
    var context = Context.withPeers(9)
    func acknowledge(_ number: Int, after wait: Duration, at second: Double) throws -> Double {
      let index = try #require(context.members.index(of: Peer(number).address))
      context.members.ackReceived(
        fromMemberAt: index, after: wait, at: context.time + .microseconds(Int64(second * 1_000_000)))
      return context.timeoutMultiplier(for: context.members[index])
    }
    for number in 1...8 { #expect(try acknowledge(number, after: .microseconds(300), at: 0.1) == 1) }
    // We asked it once every 0.1 s, and all acks came together.
    let ages = stride(from: 500, to: 0, by: -100)
    for age in ages { #expect(try acknowledge(9, after: .milliseconds(age), at: 0.5) < 2.5) }
    for second in 1...10 { _ = try acknowledge(9, after: .microseconds(300), at: Double(second)) }
    // It is gone for ten seconds, in which we went on asking.
    let index = try #require(context.members.index(of: Peer(9).address))
    let returned = Peer(9).record(incarnation: Peer(9).incarnation + 1)
    context.members.update(at: index, to: Peer(9).record(.dead), since: context.time + .seconds(30))
    context.members.update(at: index, to: returned, since: context.time + .seconds(40))
    for age in ages { #expect(try acknowledge(9, after: .milliseconds(6 * age), at: 40.1) == 1) }
  }

  /// As one behind a satellite, among others in one room.
  @Test func `a distant member's round trip is learnt after a few requests`() throws {
    var context = Context.withPeers(9)
    let index = try #require(context.members.index(of: Peer(9).address))
    var second = 0.0
    func acknowledge(after wait: Duration) {
      context.members.ackReceived(
        fromMemberAt: index, after: wait, at: context.time + .microseconds(Int64(second * 1_000_000)))
    }
    for _ in 0..<10 { acknowledge(after: .microseconds(300)) }
    // It moves. We wrongly declare it dead, its acks tell us better, and then we probe it again.
    for state in [Record.State.dead, .alive] {
      let record = Peer(9).record(state, incarnation: Peer(9).incarnation + 1)
      context.members.update(
        at: index, to: record, since: context.time + .seconds(20) + .milliseconds(state == .dead ? 0 : 100))
    }
    for probe in 0..<5 {
      second = 20.1 + Double(probe) * 4
      for _ in 0..<4 {
        acknowledge(after: .milliseconds(600))
        second += 0.07
      }
      // It was not gone for long, so the ack that brought it back tells how far away it is.
      #expect(context.timeoutMultiplier(for: context.members[index]) > 1.5)
    }
    #expect(context.timeoutMultiplier(for: context.members[index]) > 7)
  }

  @Test func `a death that others declared confirms fully, and a slow member has more time`() {
    #expect(Self.milliseconds(Self.suspicion(accusers: 1, isConfirmed: true)) == 500)
    #expect(Self.milliseconds(Self.suspicion(accusers: 1, multiplier: 2.5)) == 3_500)
  }

  @Test func `only the first distinct accusers are news`() {
    var suspicion = Self.suspicion(accusers: 1)
    #expect(suspicion.confirm(by: Peer(2).address, confirmationsNeeded: 2, at: Instant(microseconds: 0)) == false)
    #expect(suspicion.confirm(by: Peer(3).address, confirmationsNeeded: 2, at: Instant(microseconds: 0)) == true)
    #expect(suspicion.confirm(by: Peer(3).address, confirmationsNeeded: 2, at: Instant(microseconds: 0)) == false)
    #expect(suspicion.confirm(by: Peer(4).address, confirmationsNeeded: 2, at: Instant(microseconds: 0)) == true)
    #expect(suspicion.confirm(by: Peer(5).address, confirmationsNeeded: 2, at: Instant(microseconds: 0)) == false)
    #expect(suspicion.accusers == [2, 3, 4].map { Peer($0).address })
  }

  @Test func `a ping counts as unacknowledged when its time is over, and any ack forgives all`() {
    var suspicion = Self.suspicion(accusers: 1)
    suspicion.ackDeadlinePassed()
    #expect(suspicion.missedPings == 0)
    for expected in 1...3 {
      suspicion.pingSent(interval: .milliseconds(100), pingsNeeded: 4, Settings(), at: start)
      suspicion.ackDeadlinePassed()
      #expect(suspicion.missedPings == expected)
    }
    suspicion.pingSent(interval: .milliseconds(100), pingsNeeded: 4, Settings(), at: start)
    suspicion.ackReceived()
    suspicion.ackDeadlinePassed()
    #expect(suspicion.missedPings == 0)
  }

  /// Five peers that respond. Then the first falls silent.
  private static func silent() -> NodeFixture {
    var fixture = NodeFixture()
    fixture.join((1...5).map { Peer($0) })
    fixture.advance(by: .seconds(2))
    fixture.responding.removeFirst()
    return fixture
  }

  /// Milliseconds until the first peer's next change.
  private static func change(_ fixture: inout NodeFixture, to status: MemberStatus) -> Int? {
    fixture.timeline(.seconds(4)).first { [$0.effect].changes(of: Peer(1)) == [status] }?.at
  }

  @Test(arguments: [(0, 1_400...1_500), (1, 832...932), (2, 500...600)])
  func `a silent suspect is dead when its time is over`(confirmations: Int, expected: ClosedRange<Int>) throws {
    var fixture = Self.silent()
    #expect(fixture.advance(atMost: .seconds(5)) { $0.member(Peer(1))?.status == .suspect })
    for number in 2..<2 + confirmations { fixture.accuse(Peer(1), by: Peer(number)) }
    let died = try #require(Self.change(&fixture, to: .dead))
    #expect(expected.contains(died), "\(died) ms")
    #expect(fixture.node.outbox.counters.deaths == 1)
  }

  @Test func `one accuser counts once, however many members pass its accusation on`() throws {
    var fixture = Self.silent()
    fixture.accuse(Peer(1), by: Peer(2))
    var effects: [Effect] = []
    for reporter in 3...5 {
      effects += fixture.receive(from: Peer(reporter), rumours: [Peer(1).record(.suspect, accuser: Peer(2).address)])
    }
    #expect(fixture.node.detector.suspicions[Peer(1).address]?.accusers == [Peer(2).address])
    #expect(effects.rumours(about: Peer(1).address).allSatisfy { $0.accuser == Peer(2).address })
    // With our own missed pings that makes two, not enough for the shortest time.
    let died = try #require(Self.change(&fixture, to: .dead))
    #expect(died > 700, "\(died) ms")
  }

  @Test func `a member that accused an earlier incarnation is named as accuser of that one only`() {
    var fixture = NodeFixture { $0.pushes = [] }
    fixture.join((1...5).map { Peer($0) }, responding: false)
    var effects = fixture.accuse(Peer(1), by: Peer(2))
    #expect(fixture.member(Peer(1))?.status == .suspect)
    var refuted = Peer(1)
    refuted.incarnation += 1
    effects += fixture.receive(from: refuted, rumours: [refuted.record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
    effects += fixture.accuse(refuted, by: Peer(3))
    #expect(fixture.member(Peer(1))?.status == .suspect)
    for nonce in 1...30 as ClosedRange<UInt64> {
      effects += fixture.receive(.ping(target: Peer(0).address), from: Peer(4), nonce: nonce)
    }
    let accusations = effects.rumours(about: Peer(1).address).filter {
      $0.state == .suspect && $0.incarnation == refuted.incarnation
    }
    #expect(!accusations.isEmpty)
    #expect(accusations.allSatisfy { $0.accuser == Peer(3).address })
  }

  @Test func `a suspect that acknowledges our pings is never declared dead, whoever accuses it`() {
    var fixture = NodeFixture()
    fixture.join((1...5).map { Peer($0) })
    for number in 2...4 { fixture.accuse(Peer(1), by: Peer(number)) }
    let effects = fixture.advance(by: .seconds(60))
    #expect(effects.changes(of: Peer(1)) == [])
    #expect(fixture.member(Peer(1))?.status == .suspect)
    // Each ping tells it so, so that it can refute.
    #expect(effects.sent(.ping, to: Peer(1).address).allSatisfy { $0.message.rumours.first?.state == .suspect })
  }

  @Test func `a node declares a death only after four pings of its own, whatever others say`() throws {
    var fixture = Self.silent()
    let accused = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.dead, accuser: Peer(2).address)])
    #expect(accused.changes(of: Peer(1)) == [.suspect])
    let line = fixture.timeline(.seconds(3))
    let died = try #require(line.first { [$0.effect].changes(of: Peer(1)) == [.dead] }?.at)
    let pings = line.filter { $0.at < died && ![$0.effect].sent(.ping, to: Peer(1).address).isEmpty }
    #expect((500...600).contains(died), "\(died) ms")
    #expect(pings.count >= Settings().pingsBeforeDeath)
  }

  @Test func `a node that hears an accusation confirms it after four unacknowledged pings of its own`() throws {
    var fixture = Self.silent()
    let target = Peer(1).address
    fixture.accuse(Peer(1), by: Peer(2))
    // With a single accuser, the other members would have to wait 1.4 s.
    let line = fixture.timeline(.seconds(2))
    let own = line.first { event in
      [event.effect].rumours(about: target).contains { $0.state == .suspect && $0.accuser == Peer(0).address }
    }
    let confirmed = try #require(own).at
    #expect((400...500).contains(confirmed), "\(confirmed) ms")
    #expect(fixture.node.outbox.counters.failedProbes <= 1)
    let died = try #require(line.first { [$0.effect].changes(of: Peer(1)) == [.dead] }).at
    #expect(died < 1_100, "\(died) ms")
  }

  @Test func `a node that hears an accusation does not confirm it while the suspect responds`() {
    var fixture = NodeFixture()
    fixture.join((1...5).map { Peer($0) })
    var effects = fixture.accuse(Peer(1), by: Peer(2))
    effects += fixture.advance(by: .seconds(10))
    #expect(!effects.rumours(about: Peer(1).address).contains { $0.accuser == Peer(0).address })
  }

  @Test func `a suspect that refutes is alive again at once, and the suspicion is forgotten`() {
    var fixture = Self.silent()
    #expect(fixture.advance(atMost: .seconds(5)) { $0.member(Peer(1))?.status == .suspect })
    var peer = Peer(1)
    peer.incarnation += 1
    #expect(fixture.receive(from: peer, rumours: [peer.record()]).changes(of: peer) == [.alive])
    #expect(fixture.node.detector.suspicions.isEmpty)
  }

  /// Otherwise a liar could have the whole cluster post to any port of a member's machine.
  @Test(arguments: [Record.State.alive, .suspect, .dead])
  func `the name and port of a new incarnation are taken only from the member itself`(state: Record.State) throws {
    for accusedBefore in [false, true] {
      var fixture = NodeFixture()
      fixture.join((1...5).map { Peer($0) }, responding: false)
      if accusedBefore { fixture.accuse(Peer(1), by: Peer(2)) }
      var peer = Peer(1)
      peer.name = "next"
      peer.incarnation += 1
      var record = peer.record(state, accuser: state == .alive ? nil : Peer(3).address)
      record.httpPort = 9090
      let effects = fixture.receive(from: Peer(3), rumours: [record])
      let held = try #require(fixture.member(peer))
      #expect(held.status == (state == .alive ? .alive : .suspect))
      #expect(held.incarnation == record.incarnation)
      #expect(held.name == "p1")
      #expect(held.httpPort == 8080)
      #expect(effects.rumours(about: peer.address).allSatisfy { $0.name == "p1" && $0.httpPort == 8080 })
      let ping = try #require(effects.sent(.ping, to: peer.address).first { $0.message.sender.wantsIntroduction })
      record.state = .alive
      record.accuser = nil
      fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [record])
      #expect(fixture.member(peer)?.name == "next")
      #expect(fixture.member(peer)?.httpPort == 9090)
    }
  }

  @Test(arguments: [Record.State.suspect, .dead, .left])
  func `no claim changes a name or a port within one incarnation`(state: Record.State) {
    var fixture = NodeFixture()
    fixture.join((1...5).map { Peer($0) })
    var record = Peer(1).record(state, accuser: state == .left ? nil : Peer(3).address)
    record.name = "another"
    record.httpPort = 9090
    fixture.receive(from: Peer(3), rumours: [record])
    let held = fixture.member(Peer(1))
    #expect(held?.status == (state == .left ? .left : .suspect))
    #expect(held?.name == "p1")
    #expect(held?.httpPort == 8080)
  }

  /// The fourth missed ping decides once the shortest suspicion of 500 ms is over, and before that only the eighth.
  @Test(arguments: [(3, 399, 10), (3, 400, 100), (2, 400, 10), (6, 0, 10), (7, 0, 100)])
  func `with evidence, only a ping that may decide gets the whole timeout`(missed: Int, elapsed: Int, wait: Int) {
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: nil, isReportedDead: false, missedPings: missed,
      timeoutMultiplier: 1,
      firstPingDelay: .zero, evidence: .refused, evidenceTimeout: .milliseconds(100), at: start)
    let now = start + .milliseconds(elapsed)
    suspicion.pingSent(interval: .seconds(1), pingsNeeded: 8, Settings(), at: now)
    #expect(suspicion.nextReviewAt == now + .milliseconds(wait))
  }

  @Test func `forty confirmations neither trap nor shorten a suspicion below the minimum`() {
    let settings = Settings()
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: Peer(1).address, isReportedDead: false, missedPings: 0,
      timeoutMultiplier: 1,
      firstPingDelay: .zero, at: start)
    for number in 2...40 {
      _ = suspicion.confirm(by: Peer(number).address, confirmationsNeeded: 100, at: Instant(microseconds: 0))
    }
    #expect(suspicion.expiry(confirmationsNeeded: 100, settings) >= start + settings.suspicionMinimum)
  }

  @Test func `each of eight confirmations shortens a suspicion logarithmically`() {
    var settings = Settings()
    settings.suspicionMaximum = .seconds(10)
    settings.suspicionMinimum = .seconds(1)
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: Peer(2).address, isReportedDead: false, missedPings: 0,
      timeoutMultiplier: 1, firstPingDelay: .zero, at: start)
    var ends: [Double] = []
    for confirmation in 0...8 {
      if confirmation > 0 {
        _ = suspicion.confirm(by: Peer(2 + confirmation).address, confirmationsNeeded: 8, at: Instant(microseconds: 0))
      }
      ends.append((suspicion.expiry(confirmationsNeeded: 8, settings) - start).inSeconds)
    }
    // The logarithms to base 2 of 1 to 9.
    let logarithms = [0, 1, 1.585, 2, 2.322, 2.585, 2.807, 3, 3.170]
    for (end, logarithm) in zip(ends, logarithms) { #expect(abs(end - (10 - 9 * logarithm / 3.170)) < 0.01) }
  }
}
