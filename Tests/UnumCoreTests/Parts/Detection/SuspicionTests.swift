// A single suspicion: how long it lasts, who confirms it, and when it ends in a death.
//
// A suspicion lasts 1,400 ms with one accuser, 832 ms with two, and 500 ms with three. A node pings the suspect every
// 100 ms, and only then checks whether the time is over. The *timeout multiplier* stretches these times for a member
// with long round trips, and is 1 on a fast network. Peer 0 is the node under test.

import Testing

@testable import UnumCore

struct SuspicionTests {
  private static func suspicion(accusers: Int, isReportedDead: Bool = false, multiplier: Double = 1) -> Suspicion {
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: Peer(2).address, isReportedDead: isReportedDead, missedPings: 0,
      timeoutMultiplier: multiplier, firstPingDelay: .zero, at: start)
    for number in 1..<accusers {
      _ = suspicion.confirm(by: Peer(2 + number).address, confirmationsNeeded: 8, at: start)
    }
    return suspicion
  }

  private static func timeoutMilliseconds(_ suspicion: Suspicion, confirmationsNeeded: Int = 2) -> Int64 {
    let timeout = suspicion.expiry(confirmationsNeeded: confirmationsNeeded, Settings()) - start
    return timeout.microseconds / 1000
  }

  @Test func `the time to refute shrinks with the logarithm of the confirmations`() {
    // Lifeguard's formula with 1.4 s, 0.5 s and two confirmations: 1400 - 900 * log(c + 1) / log(3).
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 1)) == 1_400)
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 2)) == 832)
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 3)) == 500)
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 8)) == 500)
  }

  @Test func `where nobody can confirm, the time is the minimum`() {
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 1), confirmationsNeeded: 0) == 500)
  }

  /// A kernel queues datagrams until it has a route to their machine. A node that mistook this delay for distance would
  /// take seconds longer to declare the member dead.
  @Test func `acks that were held up do not delay a death`() {
    var context = Context.withPeers(9)
    for nearPeer in Peer.numbered(1...8) {
      context.recordAck(from: nearPeer, roundTrip: .microseconds(300), at: .milliseconds(100))
      #expect(context.timeoutMultiplier(of: nearPeer) == 1)
    }

    // We pinged the last peer every 100 ms, and all its acks arrive together.
    let peer = Peer(9)
    for age in [500, 400, 300, 200, 100] {
      context.recordAck(from: peer, roundTrip: .milliseconds(age), at: .milliseconds(500))
      #expect(context.timeoutMultiplier(of: peer) < 2.5)
    }

    for second in 1...10 { context.recordAck(from: peer, roundTrip: .microseconds(300), at: .seconds(second)) }

    // The peer is listed as dead for ten seconds, and then acks the pings of that time together.
    context.list(peer.record(.dead), at: .seconds(30))
    context.list(peer.inNextIncarnation.record(), at: .seconds(40))
    for age in [3000, 2400, 1800, 1200, 600] {
      context.recordAck(from: peer, roundTrip: .milliseconds(age), at: .milliseconds(40_100))
      #expect(context.timeoutMultiplier(of: peer) == 1)
    }
  }

  /// For example, one member is behind a satellite link, and all others are in one room.
  @Test func `a distant member's round trip is learnt after a few requests`() {
    var context = Context.withPeers(9)
    let peer = Peer(9)
    for _ in 0..<10 { context.recordAck(from: peer, roundTrip: .microseconds(300), at: .zero) }

    // The peer moves far away. We wrongly declare it dead, and its late ack brings it back.
    let returnTime = Duration.milliseconds(20_100)
    context.list(peer.inNextIncarnation.record(.dead), at: .seconds(20))
    context.list(peer.inNextIncarnation.record(), at: returnTime)

    for probe in 0..<5 {
      let probeTime = returnTime + .seconds(4 * probe)
      for offset in Settings().directPingOffsets {
        context.recordAck(from: peer, roundTrip: .milliseconds(600), at: probeTime + offset)
      }
      // The peer was not gone for long, so even its first ack counts.
      #expect(context.timeoutMultiplier(of: peer) > 1.5)
    }
    // A round trip of 600 ms is over eight times the 70 ms that a probe usually allows.
    #expect(context.timeoutMultiplier(of: peer) > 7)
  }

  @Test func `a death that others declared confirms fully, and a slow member has more time`() {
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 1, isReportedDead: true)) == 500)
    #expect(Self.timeoutMilliseconds(Self.suspicion(accusers: 1, multiplier: 2.5)) == 3_500)
  }

  @Test func `only the first distinct accusers are news`() {
    var suspicion = Self.suspicion(accusers: 1)
    // Peer 2 is the first accuser already, and two confirmations are all that count.
    let steps: [(accuser: Peer, isNews: Bool)] = [
      (Peer(2), false), (Peer(3), true), (Peer(3), false), (Peer(4), true), (Peer(5), false),
    ]
    for step in steps {
      let isNews = suspicion.confirm(by: step.accuser.address, confirmationsNeeded: 2, at: start)
      #expect(isNews == step.isNews)
    }
    #expect(suspicion.accusers == [2, 3, 4].map { Peer($0).address })
  }

  @Test func `a ping counts as unacknowledged when its time is over, and any ack resets the count`() {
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

  /// A node with five members, of which peer 1 has just stopped responding.
  private static func withSilentPeer() -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.silence(Peer(1))
    return fixture
  }

  /// Advances by four seconds, and returns the millisecond at which peer 1 was declared dead.
  private static func timeOfDeath(_ fixture: inout NodeFixture) throws -> Int {
    let timeline = fixture.timeline(.seconds(4))
    return try #require(timeline.times(when: Peer(1), becomes: .dead).first)
  }

  @Test(arguments: [
    (confirmations: 0, expectedMs: 1_400...1_500),
    (confirmations: 1, expectedMs: 832...932),
    (confirmations: 2, expectedMs: 500...600),
  ])
  func `a silent suspect is dead when its time is over`(confirmations: Int, expectedMs: ClosedRange<Int>) throws {
    var fixture = Self.withSilentPeer()
    fixture.advance(until: Peer(1), is: .suspect, within: .seconds(5))
    for accuser in [Peer(2), Peer(3)].prefix(confirmations) { fixture.accuse(Peer(1), by: accuser) }

    let diedAt = try Self.timeOfDeath(&fixture)

    #expect(expectedMs.contains(diedAt), "\(diedAt) ms")
    #expect(fixture.node.counters.deaths == 1)
  }

  @Test func `one accuser counts once, however many members pass its accusation on`() throws {
    var fixture = Self.withSilentPeer()
    fixture.accuse(Peer(1), by: Peer(2))

    var effects: [Effect] = []
    for reporter in 3...5 {
      effects += fixture.receive(from: Peer(reporter), rumours: [Peer(1).record(.suspect, accuser: Peer(2).address)])
    }
    #expect(fixture.node.detector.suspicions[Peer(1).address]?.accusers == [Peer(2).address])
    #expect(effects.rumours(about: Peer(1).address).allSatisfy { $0.accuser == Peer(2).address })

    // Our own missed pings add a second accuser, but the shortest time needs three.
    let diedAt = try Self.timeOfDeath(&fixture)
    #expect(diedAt > 700, "\(diedAt) ms")
  }

  @Test func `a member that accused an earlier incarnation is named as accuser of that one only`() {
    var fixture = NodeFixture { $0.pushes = [] }
    fixture.join(Peer.numbered(1...5), responding: false)

    var effects = fixture.accuse(Peer(1), by: Peer(2))
    #expect(fixture.member(Peer(1))?.status == .suspect)

    let refuted = Peer(1).inNextIncarnation
    effects += fixture.receive(from: refuted, rumours: [refuted.record()])
    #expect(fixture.member(Peer(1))?.status == .alive)

    effects += fixture.accuse(refuted, by: Peer(3))
    #expect(fixture.member(Peer(1))?.status == .suspect)

    // Pushes are off, so the rumours go out on the acks for these pings.
    for nonce: UInt64 in 1...30 {
      effects += fixture.receivePing(from: Peer(4), nonce: nonce)
    }
    let accusations = effects.rumours(about: Peer(1).address).filter {
      $0.state == .suspect && $0.incarnation == refuted.incarnation
    }
    #expect(!accusations.isEmpty)
    #expect(accusations.allSatisfy { $0.accuser == Peer(3).address })
  }

  /// The scripted peer acks, but never refutes, so it stays suspect.
  @Test func `a suspect that acknowledges our pings is never declared dead, whoever accuses it`() {
    var fixture = NodeFixture()
    fixture.join(Peer.numbered(1...5))

    for number in 2...4 { fixture.accuse(Peer(1), by: Peer(number)) }
    let effects = fixture.advance(by: .seconds(60))

    #expect(effects.changes(of: Peer(1)) == [])
    #expect(fixture.member(Peer(1))?.status == .suspect)
    // Each ping carries the accusation, so that the suspect can refute it.
    #expect(effects.sent(.ping, to: Peer(1).address).allSatisfy { $0.message.rumours.first?.state == .suspect })
  }

  @Test func `a node declares a death only after four pings of its own, whatever others say`() throws {
    var fixture = Self.withSilentPeer()

    let accused = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.dead, accuser: Peer(2).address)])
    #expect(accused.changes(of: Peer(1)) == [.suspect])

    let timeline = fixture.timeline(.seconds(3))
    let diedAt = try #require(timeline.times(when: Peer(1), becomes: .dead).first)
    let pings = timeline.sendTimes(of: .ping, to: Peer(1).address).filter { $0 < diedAt }
    #expect((500...600).contains(diedAt), "\(diedAt) ms")
    #expect(pings.count >= Settings().pingsBeforeDeath)
  }

  @Test func `a node that hears an accusation confirms it after four unacknowledged pings of its own`() throws {
    var fixture = Self.withSilentPeer()
    let target = Peer(1).address
    fixture.accuse(Peer(1), by: Peer(2))

    // With a single accuser, the other members would have to wait 1.4 s.
    let timeline = fixture.timeline(.seconds(2))

    let ownAccusationTimes = timeline.times { effects in
      effects.rumours(about: target).contains { $0.state == .suspect && $0.accuser == Peer(0).address }
    }
    let confirmedAt = try #require(ownAccusationTimes.first)
    #expect((400...500).contains(confirmedAt), "\(confirmedAt) ms")
    #expect(fixture.node.counters.failedProbes <= 1)
    let diedAt = try #require(timeline.times(when: Peer(1), becomes: .dead).first)
    #expect(diedAt < 1_100, "\(diedAt) ms")
  }

  @Test func `a node that hears an accusation does not confirm it while the suspect responds`() {
    var fixture = NodeFixture()
    fixture.join(Peer.numbered(1...5))

    var effects = fixture.accuse(Peer(1), by: Peer(2))
    effects += fixture.advance(by: .seconds(10))

    #expect(!effects.rumours(about: Peer(1).address).contains { $0.accuser == Peer(0).address })
  }

  @Test func `a suspect that refutes is alive again at once, and the suspicion is forgotten`() {
    var fixture = Self.withSilentPeer()
    fixture.advance(until: Peer(1), is: .suspect, within: .seconds(5))
    #expect(!fixture.node.detector.suspicions.isEmpty)
    let peer = Peer(1).inNextIncarnation

    let effects = fixture.receive(from: peer, rumours: [peer.record()])

    #expect(effects.changes(of: peer) == [.alive])
    #expect(fixture.node.detector.suspicions.isEmpty)
  }

  /// Otherwise a liar could have the whole cluster post to any port of a member's machine.
  @Test(arguments: [Record.State.alive, .suspect, .dead], [false, true])
  func `the name and port of a new incarnation are taken only from the member itself`(
    state: Record.State, accusedBefore: Bool
  ) throws {
    var fixture = NodeFixture()
    fixture.join(Peer.numbered(1...5), responding: false)
    if accusedBefore { fixture.accuse(Peer(1), by: Peer(2)) }
    var peer = Peer(1)
    peer.name = "next"
    peer.incarnation += 1
    var record = peer.record(state, accuser: state == .alive ? nil : Peer(3).address)
    record.httpPort = 9090

    // A second-hand record changes only the incarnation and the status.
    let effects = fixture.receive(from: Peer(3), rumours: [record])
    let listed = try #require(fixture.member(peer))
    #expect(listed.status == (state == .alive ? .alive : .suspect))
    #expect(listed.incarnation == record.incarnation)
    #expect(listed.name == "p1")
    #expect(listed.httpPort == 8080)
    #expect(effects.rumours(about: peer.address).allSatisfy { $0.name == "p1" })
    #expect(effects.rumours(about: peer.address).allSatisfy { $0.httpPort == 8080 })

    // The member's own ack changes the name and the port.
    let ping = try #require(effects.verifyingPings(to: peer.address).first)
    record.state = .alive
    record.accuser = nil
    fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [record])
    #expect(fixture.member(peer)?.name == "next")
    #expect(fixture.member(peer)?.httpPort == 9090)
  }

  @Test(arguments: [Record.State.suspect, .dead, .left])
  func `no claim changes a name or a port within one incarnation`(state: Record.State) {
    var fixture = NodeFixture()
    fixture.join(Peer.numbered(1...5))
    var record = Peer(1).record(state, accuser: state == .left ? nil : Peer(3).address)
    record.name = "another"
    record.httpPort = 9090

    fixture.receive(from: Peer(3), rumours: [record])

    let listed = fixture.member(Peer(1))
    #expect(listed?.status == (state == .left ? .left : .suspect))
    #expect(listed?.name == "p1")
    #expect(listed?.httpPort == 8080)
  }

  /// A death takes eight missed pings, or four once the shortest suspicion of 500 ms is over.
  /// The last ping waits 100 ms for its ack, so one that is sent at 400 ms is the first to reach that time. Earlier
  /// pings wait 10 ms.
  @Test(arguments: [
    (missed: 3, elapsedMs: 399, waitMs: 10),
    (missed: 3, elapsedMs: 400, waitMs: 100),
    (missed: 2, elapsedMs: 400, waitMs: 10),
    (missed: 6, elapsedMs: 0, waitMs: 10),
    (missed: 7, elapsedMs: 0, waitMs: 100),
  ])
  func `with evidence, only the last ping before a death gets the whole timeout`(
    missed: Int, elapsedMs: Int, waitMs: Int
  ) {
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: nil, isReportedDead: false, missedPings: missed,
      timeoutMultiplier: 1,
      firstPingDelay: .zero, evidence: .refused, evidenceTimeout: .milliseconds(100), at: start)
    let now = start + .milliseconds(elapsedMs)
    suspicion.pingSent(interval: .seconds(1), pingsNeeded: 8, Settings(), at: now)

    #expect(suspicion.nextReviewAt == now + .milliseconds(waitMs))
  }

  @Test func `forty confirmations neither trap nor shorten a suspicion below the minimum`() {
    let settings = Settings()
    var suspicion = Suspicion(
      of: Peer(1).address, incarnation: 1, accuser: Peer(1).address, isReportedDead: false, missedPings: 0,
      timeoutMultiplier: 1,
      firstPingDelay: .zero, at: start)
    for number in 2...40 {
      _ = suspicion.confirm(by: Peer(number).address, confirmationsNeeded: 100, at: start)
    }

    #expect(suspicion.expiry(confirmationsNeeded: 100, settings) >= start + settings.suspicionMinimum)
  }

  @Test func `each of eight confirmations shortens a suspicion logarithmically`() {
    var settings = Settings()
    settings.suspicionMaximum = .seconds(10)
    settings.suspicionMinimum = .seconds(1)

    // The timeout is 10 - 9 * log(confirmations + 1) / log(9) seconds.
    let expectedSeconds = [10, 7.161, 5.5, 4.322, 3.408, 2.661, 2.031, 1.483, 1]

    for (confirmations, expected) in expectedSeconds.enumerated() {
      let suspicion = Self.suspicion(accusers: 1 + confirmations)
      let timeout = suspicion.expiry(confirmationsNeeded: 8, settings) - start
      #expect(abs(timeout.inSeconds - expected) < 0.01)
    }
  }
}

extension Context {
  fileprivate mutating func recordAck(from peer: Peer, roundTrip: Duration, at time: Duration) {
    members.ackReceived(fromMemberAt: members.index(of: peer.address)!, after: roundTrip, at: start + time)
  }

  fileprivate mutating func list(_ record: Record, at time: Duration) {
    members.update(at: members.index(of: record.address)!, to: record, since: start + time)
  }

  fileprivate func timeoutMultiplier(of peer: Peer) -> Double {
    timeoutMultiplier(for: members[members.index(of: peer.address)!])
  }
}
