import Testing

@testable import UnumCore

struct ProbeTests {
  /// Lets one peer fall silent, and lets time pass until it is probed.
  private static func untilProbed(_ fixture: inout NodeFixture, _ peer: Peer) {
    fixture.responding.removeAll { $0.address == peer.address }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.node.detector.probe.attempt?.target == peer.address })
    // The first ping went out in this millisecond.
    fixture.time = (fixture.node.detector.probe.attempt?.started.microseconds ?? 0) + 1
  }

  @Test func `a probe pings at 0, 70, 140 and 210 ms, asks three helpers at 100 and 200 ms, and fails at 350 ms`() {
    var fixture = NodeFixture.settled(peers: 6)
    Self.untilProbed(&fixture, Peer(1))
    let line = fixture.timeline(.milliseconds(350))
    #expect(line.filter { ![$0.effect].sent(.ping, to: Peer(1).address).isEmpty }.map(\.at) == [70, 140, 210])
    let requests = line.filter { ![$0.effect].sent(.pingRequest).isEmpty }
    #expect(requests.map(\.at) == [100, 100, 100, 200, 200, 200])
    #expect(Set(requests.map { [$0.effect].sent[0].to }).count == 3)
    #expect(line.filter { [$0.effect].changes(of: Peer(1)) == [.suspect] }.map(\.at) == [350])
    #expect(fixture.node.outbox.counters.failedProbes == 1)
  }

  @Test func `an ack for any of the pings ends the probe`() throws {
    for acknowledged in 0..<4 {
      var fixture = NodeFixture.settled(peers: 6)
      fixture.responding.removeAll { $0 == Peer(1) }
      let line = fixture.timeline(.seconds(8))
      let pings = line.filter { !([$0.effect].sent(.ping, to: Peer(1).address).isEmpty) }
      try #require(pings.count > 4)
      // Once more, up to just after that ping.
      fixture = NodeFixture.settled(peers: 6)
      fixture.responding.removeAll { $0 == Peer(1) }
      fixture.advance(by: .milliseconds(pings[acknowledged].at))
      fixture.receive(.ack, from: Peer(1), nonce: [pings[acknowledged].effect].sent[0].message.nonce)
      #expect(fixture.node.detector.probe.attempt?.target != Peer(1).address)
      #expect(fixture.node.outbox.counters.failedProbes == 0)
    }
  }

  @Test func `a helper's indirect ack ends the probe`() throws {
    var fixture = NodeFixture.settled(peers: 6)
    Self.untilProbed(&fixture, Peer(1))
    fixture.advance(by: .milliseconds(99))
    let request = try #require(fixture.advance(by: .milliseconds(1)).sent(.pingRequest).first)
    let helper = try #require(fixture.responding.first { $0.address == request.to })
    let ack = Message.Body.indirectAck(target: Peer(1).address, incarnation: Peer(1).incarnation)
    // An ack about another member, or from a member that we did not ask, does not count.
    fixture.receive(.indirectAck(target: Peer(2).address, incarnation: 1), from: helper, nonce: request.message.nonce)
    #expect(fixture.node.detector.probe.attempt?.target == Peer(1).address)
    fixture.receive(ack, from: helper, nonce: request.message.nonce)
    #expect(fixture.node.detector.probe.attempt == nil)
    #expect(fixture.advance(by: .milliseconds(300)).changes(of: Peer(1)) == [])
  }

  @Test func `every second probe walks in address order, the others through a shuffled round of all`() throws {
    var fixture = NodeFixture.settled(peers: 6)
    var targets: [Address] = []
    var last: Instant?
    for _ in 0..<40_000 where targets.count < 48 {
      fixture.advance(by: .milliseconds(1))
      guard let attempt = fixture.node.detector.probe.attempt, attempt.started != last else { continue }
      last = attempt.started
      targets.append(attempt.target)
    }
    try #require(targets.count == 48)
    let first = targets.enumerated().filter { $0.offset.isMultiple(of: 2) }.map(\.element)
    let second = targets.enumerated().filter { !$0.offset.isMultiple(of: 2) }.map(\.element)
    let walks = [first, second]
    let isWalk = walks.map { walk in
      zip(walk, walk.dropFirst()).allSatisfy { before, after in
        let number = (1...6).first { Peer($0).address == before } ?? 0
        return after == Peer(number % 6 + 1).address
      }
    }
    #expect(isWalk.count { $0 } == 1)
    let shuffled = walks[isWalk[0] ? 1 : 0]
    // Whatever the phase, some six in a row begin a round, and from there each round probes everybody.
    let phase = (0..<6).first { phase in
      stride(from: phase, to: 18 - 5 + phase, by: 6).allSatisfy { Set(shuffled[$0..<$0 + 6]).count == 6 }
    }
    #expect(phase != nil)
  }

  /// The members probed one after the other at this local health, and where the walk was each time.
  private static func probes(_ count: Int, at health: Int) -> [(target: Address, walk: Address?)] {
    var fixture = NodeFixture.settled(peers: 8)
    var probes: [(target: Address, walk: Address?)] = []
    // Some ten deadlines lie between two probes.
    for _ in 0..<100 * count where probes.count < count {
      // Each ack would restore a point.
      fixture.node.detector.probe.worsenHealth(
        by: health - fixture.node.detector.probe.localHealth, fixture.node.settings)
      // Up to the next deadline, so that a ping goes out at the end.
      let effects = fixture.advance(by: .microseconds(max(1, fixture.node.nextDeadline.microseconds - fixture.time)))
      let period = fixture.now.wall / UInt64(fixture.node.settings.period.microseconds)
      let walk = fixture.node.context.members.activeMember(atOffset: period / 2, after: Peer(0).address)
      probes += effects.sent(.ping).map { ($0.to, walk) }
    }
    return probes
  }

  @Test(arguments: 0...8)
  func `the shuffled list and the walk take turns at any local health`(health: Int) throws {
    let isWalk = Self.probes(32, at: health).map { $0.target == $0.walk }
    try #require(isWalk.count == 32)
    // Half of them follow the walk, and an eighth of the others hit it by chance.
    let walked = isWalk.count { $0 }
    #expect((14...24).contains(walked), "\(walked) of 32")
    let even = stride(from: 0, to: 32, by: 2).allSatisfy { isWalk[$0] }
    let odd = stride(from: 1, to: 32, by: 2).allSatisfy { isWalk[$0] }
    #expect(even || odd)
  }

  @Test func `a failed probe leaves local health alone if the helpers responded`() {
    var fixture = NodeFixture.settled(peers: 6)
    Self.untilProbed(&fixture, Peer(1))
    fixture.advance(by: .milliseconds(351))
    #expect(fixture.member(Peer(1))?.status == .suspect)
    #expect(fixture.status.localHealth == 0)
  }

  @Test func `silence from helpers that we just heard worsens local health, and slows probes down`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    Self.untilProbed(&fixture, Peer(1))
    let helpers = fixture.responding
    fixture.responding = []
    for helper in helpers { fixture.receive(from: helper) }
    fixture.advance(by: .milliseconds(351))
    #expect(fixture.status.localHealth == 2)
    // The next probe takes three times as long.
    fixture.node.detector.suspicions.removeAll()
    let begun = fixture.advance(atMost: .seconds(3)) { $0.node.detector.probe.attempt != nil }
    #expect(begun)
    #expect(fixture.node.detector.probe.attempt?.stretch == 3)
    fixture.advance(by: .milliseconds(3 * 350 - 5))
    #expect(fixture.node.outbox.counters.failedProbes == 1)
    fixture.advance(by: .milliseconds(10))
    #expect(fixture.node.outbox.counters.failedProbes == 2)
  }

  @Test func `silence from helpers that we have not heard for a period leaves local health alone`() {
    var fixture = NodeFixture.settled(peers: 3) { $0.indirectPingOffsets = [.milliseconds(300)] }
    fixture.responding = []
    // At the third failure no helper would be left, which rightly worsens local health.
    #expect(fixture.advance(atMost: .seconds(3)) { $0.node.outbox.counters.failedProbes == 2 })
    #expect(fixture.status.localHealth == 0)
  }

  @Test func `an acknowledged probe restores health, one point at a time`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.node.detector.probe.worsenHealth(by: 3, fixture.node.settings)
    #expect(fixture.status.localHealth == 3)
    #expect(fixture.advance(atMost: .seconds(20)) { $0.status.localHealth == 2 })
    #expect(fixture.advance(atMost: .seconds(20)) { $0.status.localHealth == 0 })
    fixture.node.detector.probe.worsenHealth(by: 100, fixture.node.settings)
    #expect(fixture.status.localHealth == fixture.node.settings.maximumLocalHealth)
  }

  @Test func `the times of a probe follow the measured round trip`() {
    var fixture = NodeFixture.settled(peers: 3)
    let index = fixture.node.context.members.index(of: Peer(1).address)!
    fixture.node.context.members.updateObservations(at: index) {
      for _ in 0..<50 { $0.ackReceived(after: .milliseconds(210)) }
    }
    let stretch = fixture.node.context.timeoutMultiplier(for: fixture.node.context.members[index])
    #expect((3.3...3.4).contains(stretch), "\(stretch)")
    // Its first acks alone say little if all others are quick.
    for number in 1...4 {
      var newcomer = MemberEntry(record: Peer(2).record(), since: fixture.node.context.time)
      for _ in 0..<number { newcomer.ackReceived(after: .milliseconds(140)) }
      let multiplier = fixture.node.context.timeoutMultiplier(for: newcomer)
      #expect((multiplier > 1.5) == (number == 4), "\(multiplier) after \(number) acks")
    }
    // The node waits for a member on another continent, but not for ever.
    fixture.node.context.members.updateObservations(at: index) {
      for _ in 0..<50 { $0.ackReceived(after: .seconds(20)) }
    }
    #expect(fixture.node.context.timeoutMultiplier(for: fixture.node.context.members[index]) == 10)
  }

  @Test func `a member that returns cancels a probe that began during the partition`() {
    var fixture = NodeFixture.settled(peers: 6)
    Self.untilProbed(&fixture, Peer(1))
    fixture.advance(by: .milliseconds(300))
    var peer = Peer(1)
    peer.incarnation += 1
    fixture.receive(from: peer, rumours: [peer.record()])
    #expect(fixture.node.detector.probe.attempt == nil)
    #expect(fixture.advance(by: .milliseconds(60)).changes(of: peer) == [])
    #expect(fixture.node.outbox.counters.failedProbes == 0)
  }

  @Test func `one ack that waited in a stopped process's socket stretches no probe for long`() {
    var roundTrip = RoundTrip()
    for _ in 0..<20 { roundTrip.addSample(.milliseconds(1)) }
    roundTrip.addSample(.seconds(30))
    #expect(roundTrip.bound < 200_000)
    for _ in 0..<20 { roundTrip.addSample(.milliseconds(1)) }
    #expect(roundTrip.bound < 70_000)
    // After a few acks the node accepts that a network is slow.
    for _ in 0..<20 { roundTrip.addSample(.milliseconds(400)) }
    #expect(roundTrip.bound > 400_000)
  }

  @Test func `an acknowledged probe of a slow member does not hold up the next one`() {
    var fixture = NodeFixture.settled(peers: 3)
    for peer in 1...3 {
      let index = fixture.node.context.members.index(of: Peer(peer).address)!
      fixture.node.context.members.updateObservations(at: index) {
        for _ in 0..<50 { $0.ackReceived(after: .milliseconds(700)) }
      }
    }
    let probes = fixture.advance(by: .seconds(4)).sent(.ping).count
    // One in each period, although each had ten times as long.
    #expect((9...12).contains(probes), "\(probes) in 4 s")
  }

  @Test func `a dozen acks that waited in the socket of a stopped process count as one`() {
    var roundTrip = RoundTrip()
    for second in 0..<20 {
      roundTrip.addMeasurement(.milliseconds(1), at: Instant(microseconds: Int64(second) * 1_000_000))
    }
    let resumed = Instant(microseconds: 30_000_000)
    for late in 0..<12 { roundTrip.addMeasurement(.milliseconds(1300 - 100 * late), at: resumed) }
    #expect(roundTrip.bound < 200_000)
  }

  @Test func `a helper that could not reach the target at first may still send an indirect ack`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)])
    fixture.advance(by: .seconds(2))
    fixture.responding.removeAll { $0 == Peer(1) }
    var request: Sent?
    for _ in 0..<8_000 where request == nil { request = fixture.advance(by: .milliseconds(1)).sent(.pingRequest).first }
    let nonce = try #require(request).message.nonce
    let ack = Message.Body.indirectAck(target: Peer(1).address, incarnation: Peer(1).incarnation)
    fixture.receive(.nack, from: Peer(2), nonce: nonce)
    fixture.receive(ack, from: Peer(2), nonce: nonce)
    fixture.advance(by: .milliseconds(300))
    #expect(fixture.status.counters.failedProbes == 0)
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `the next round of probes starts as soon as the last one ends`() {
    var fixture = NodeFixture { $0.probesInOrder = false }
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(1))
    let pings = fixture.timeline(.seconds(8)).filter { ![$0.effect].sent(.ping, to: Peer(1).address).isEmpty }
    #expect(pings.count == 20, "\(pings.map(\.at))")
  }

  @Test func `cancelling ends a probe if it names the target or nobody, but not another member`() {
    for (address, isVoided) in [(Peer(1).address, true), (Peer(2).address, false), (nil, true)] as [(Address?, Bool)] {
      var fixture = NodeFixture.settled(peers: 1)
      fixture.responding = []
      #expect(fixture.advance(atMost: .seconds(1)) { $0.node.detector.probe.attempt != nil })
      fixture.node.detector.probe.cancel(address)
      #expect((fixture.node.detector.probe.attempt == nil) == isVoided)
    }
  }

  @Test(arguments: [true, false])
  func `a failed probe of an alive member worsens local health, but one of a suspect does not`(isSuspect: Bool) {
    var fixture = NodeFixture.settled(peers: 2) {
      $0.helpers = 0
      $0.suspicionMaximum = .seconds(60)
      $0.confirmations = 0
      $0.suspicionMinimum = .seconds(60)
    }
    fixture.responding.removeAll { $0 == Peer(1) }
    if isSuspect { fixture.accuse(Peer(1), by: Peer(2)) }
    #expect(fixture.member(Peer(1))?.status == (isSuspect ? .suspect : .alive))
    #expect(fixture.advance(atMost: .seconds(10)) { $0.status.counters.failedProbes == 1 })
    #expect(fixture.member(Peer(1))?.status == .suspect)
    #expect(fixture.status.localHealth == (isSuspect ? 0 : 1))
  }

  @Test func `a probe fails at once on a misdirected response, but only from the target's address`() throws {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.responding.removeAll { $0 == Peer(1) }
    var probing: Sent?
    for _ in 0..<8_000 where probing == nil {
      probing = fixture.advance(by: .milliseconds(1)).sent(.ping, to: Peer(1).address).first
    }
    let nonce = try #require(probing).message.nonce
    for source in [Peer(9).address, Peer(2).address] {
      fixture.receive(.misdirected, from: Peer(9), source: source, nonce: nonce)
      #expect(fixture.member(Peer(1))?.status == .alive)
    }
    fixture.receive(.misdirected, from: Peer(9), source: Peer(1).address, nonce: nonce)
    #expect(fixture.member(Peer(1))?.status == .suspect)
  }

  @Test func `local health is capped at eight`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.node.detector.probe.worsenHealth(by: 100, fixture.node.settings)
    #expect(fixture.status.localHealth == 8)
  }

  // MARK: Without a node

  /// Runs a probe through so many milliseconds, one by one.
  private static func course(
    of probe: inout Probe, _ milliseconds: Range<Int>, peers: Int = 5,
    _ each: (inout Probe, Int, [(to: Address, purpose: PendingRequests.Purpose?)]) -> Void = { _, _, _ in }
  ) -> Probe.Failure? {
    var generator = Generator(seed: 1)
    for millisecond in milliseconds {
      var outbox = Outbox()
      let context = Context.withPeers(peers, at: .milliseconds(millisecond)) { $0.probesInOrder = false }
      if let failure = probe.advance(context, using: &generator, into: &outbox) { return failure }
      each(&probe, millisecond, outbox.sent)
    }
    return nil
  }

  @Test func `a misdirected response fails the probe of that member at once, or has it probed next`() throws {
    let context = Context.withPeers(5) { $0.probesInOrder = false }
    var probe = Probe(at: Instant(microseconds: 0))
    _ = Self.course(of: &probe, 0..<1)
    let target = try #require(probe.attempt?.target)
    let other = try #require((1...5).map { Peer($0).address }.first { $0 != target })
    #expect(probe.pingMisdirected(to: other, context) == nil)
    #expect(probe.pingMisdirected(to: target, context) == Probe.Failure(target: target, pings: 1))
    _ = Self.course(of: &probe, 400..<402)
    #expect(probe.attempt?.target == other)
  }
}
