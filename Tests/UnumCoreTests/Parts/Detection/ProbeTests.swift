// Probes: their schedule, the order of their targets, and their effect on local health.
//
// A probe begins every 400 ms, and fails after 350 ms. Its target comes in turn from a shuffled list and from the
// *walk*, which goes through the members in address order. Local health is Lifeguard's score: 0 is healthy, 1 doubles
// all times, 2 triples them, and so on. `RoundTrip.bound` is the time within which most acks come, in microseconds.

import Testing

@testable import UnumCore

struct ProbeTests {
  /// Silences a peer, and advances to the microsecond after the first ping of its next probe.
  private static func startFailingProbe(of peer: Peer, on fixture: inout NodeFixture) {
    fixture.silence(peer)
    let isProbed = fixture.advance(atMost: .seconds(10)) { $0.node.detector.probe.attempt?.target == peer.address }
    #expect(isProbed)
    if let attempt = fixture.node.detector.probe.attempt { fixture.time = attempt.started.microseconds + 1 }
  }

  @Test func `a probe pings at 0, 70, 140 and 210 ms, asks three helpers at 100 and 200 ms, and fails at 350 ms`() {
    var fixture = NodeFixture.settled(peers: 6)

    Self.startFailingProbe(of: Peer(1), on: &fixture)
    let timeline = fixture.timeline(.milliseconds(350))

    // The ping at 0 ms went out before the timeline began.
    #expect(timeline.sendTimes(of: .ping, to: Peer(1).address) == [70, 140, 210])
    #expect(timeline.sendTimes(of: .pingRequest) == [100, 100, 100, 200, 200, 200])
    #expect(Set(timeline.effects.sent(.pingRequest).map(\.to)).count == 3)
    #expect(timeline.times(when: Peer(1), becomes: .suspect) == [350])
    #expect(fixture.node.counters.failedProbes == 1)
  }

  @Test func `an ack for any of the pings ends the probe`() throws {
    var unacknowledged = NodeFixture.settled(peers: 6)
    unacknowledged.silence(Peer(1))
    for _ in 1...4 {
      let ping = try unacknowledged.advance(untilSent: .ping, to: Peer(1).address, within: .seconds(8))
      var fixture = unacknowledged  // A copy gets the ack, so the original goes on to its next ping.

      fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce)

      #expect(fixture.node.detector.probe.attempt?.target != Peer(1).address)
      #expect(fixture.node.counters.failedProbes == 0)
    }
  }

  @Test func `a helper's indirect ack ends the probe`() throws {
    var fixture = NodeFixture.settled(peers: 6)
    Self.startFailingProbe(of: Peer(1), on: &fixture)
    fixture.advance(by: .milliseconds(99))
    let request = try fixture.advance(untilSent: .pingRequest, within: .milliseconds(1))
    let helper = try #require(fixture.responding.first { $0.address == request.to })
    let ack = Message.Body.indirectAck(target: Peer(1).address, incarnation: Peer(1).incarnation)

    // An ack about another member does not count.
    fixture.receive(.indirectAck(target: Peer(2).address, incarnation: 1), from: helper, nonce: request.message.nonce)
    #expect(fixture.node.detector.probe.attempt?.target == Peer(1).address)

    fixture.receive(ack, from: helper, nonce: request.message.nonce)
    #expect(fixture.node.detector.probe.attempt == nil)

    let later = fixture.advance(by: .milliseconds(300))
    #expect(later.changes(of: Peer(1)) == [])
  }

  /// The peer numbers of a node's next probe targets.
  private static func nextTargets(_ count: Int, of fixture: inout NodeFixture) -> [Int] {
    var targets: [Int] = []
    var lastStart: Instant?
    let deadline = fixture.elapsed + .seconds(40)
    while targets.count < count, fixture.elapsed < deadline {
      fixture.advance(by: .milliseconds(1))
      guard let attempt = fixture.node.detector.probe.attempt, attempt.started != lastStart else { continue }
      lastStart = attempt.started
      targets.append(attempt.target.peerNumber)
    }
    return targets
  }

  @Test func `every second probe walks in address order, the others through a shuffled round of all`() throws {
    let peers = 6
    var fixture = NodeFixture.settled(peers: peers)
    func isInAddressOrder(_ targets: [Int]) -> Bool {
      // Peer 1 follows the last peer.
      zip(targets, targets.dropFirst()).allSatisfy { previous, next in next == previous % peers + 1 }
    }

    let targets = Self.nextTargets(48, of: &fixture)

    try #require(targets.count == 48)
    let even = stride(from: 0, to: 48, by: 2).map { targets[$0] }
    let odd = stride(from: 1, to: 48, by: 2).map { targets[$0] }
    #expect([even, odd].count(where: isInAddressOrder) == 1)

    // A round starts at one of the first six shuffled probes. It reaches every peer, and so do the next two rounds.
    let shuffled = isInAddressOrder(even) ? odd : even
    func isFullRound(from index: Int) -> Bool { Set(shuffled[index...].prefix(peers)).count == peers }
    let roundStart = (0..<peers).first { index in [index, index + peers, index + 2 * peers].allSatisfy(isFullRound) }
    #expect(roundStart != nil)
  }

  /// The members probed at this local health, each with the member that the walk in address order had reached.
  private static func probes(_ count: Int, at health: Int) -> [(target: Address, walk: Address?)] {
    var fixture = NodeFixture.settled(peers: 8)
    var probes: [(target: Address, walk: Address?)] = []
    // Each step advances to one deadline. A probe takes some ten steps, so a hundred are ample.
    for _ in 0..<100 * count where probes.count < count {
      // Keep the local health constant, although each ack improves it.
      let pointsRecovered = health - fixture.node.detector.probe.localHealth
      fixture.node.detector.probe.worsenHealth(by: pointsRecovered, fixture.node.settings)
      // Advance only to the next deadline, so that the clock shows the time of the ping.
      let untilDeadline = fixture.node.nextDeadline - fixture.now.monotonic
      let effects = fixture.advance(by: max(untilDeadline, .microseconds(1)))
      // The walk follows the wall clock, and moves on by one member in every second period.
      let periodNumber = fixture.now.wall / UInt64(fixture.node.settings.period.microseconds)
      let walk = fixture.node.context.members.activeMember(atOffset: periodNumber / 2, after: Peer(0).address)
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
    let walksAtEvenProbes = stride(from: 0, to: 32, by: 2).allSatisfy { isWalk[$0] }
    let walksAtOddProbes = stride(from: 1, to: 32, by: 2).allSatisfy { isWalk[$0] }
    #expect(walksAtEvenProbes || walksAtOddProbes)
  }

  @Test func `a failed probe leaves local health alone if the helpers responded`() {
    var fixture = NodeFixture.settled(peers: 6)

    Self.startFailingProbe(of: Peer(1), on: &fixture)
    fixture.advance(by: .milliseconds(351))

    #expect(fixture.member(Peer(1))?.status == .suspect)
    #expect(fixture.status.localHealth == 0)
  }

  @Test func `silence from helpers that we just heard worsens local health, and slows probes down`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    Self.startFailingProbe(of: Peer(1), on: &fixture)
    let helpers = fixture.responding
    fixture.responding = []

    for helper in helpers { fixture.receive(from: helper) }
    fixture.advance(by: .milliseconds(351))
    #expect(fixture.status.localHealth == 2, "one point for each silent helper")

    // The next probe takes three times as long.
    fixture.node.detector.suspicions.removeAll()
    let isProbing = fixture.advance(atMost: .seconds(3)) { $0.node.detector.probe.attempt != nil }
    #expect(isProbing)
    #expect(fixture.node.detector.probe.attempt?.stretch == 3)

    fixture.advance(by: .milliseconds(3 * 350 - 5))
    #expect(fixture.node.counters.failedProbes == 1)

    fixture.advance(by: .milliseconds(10))
    #expect(fixture.node.counters.failedProbes == 2)
  }

  @Test func `silence from helpers that we have not heard for a period leaves local health alone`() {
    // The helpers are asked late, so that their last datagrams are over a period old.
    var fixture = NodeFixture.settled(peers: 3) { $0.indirectPingOffsets = [.milliseconds(300)] }
    fixture.responding = []

    // At the third failure no helper would be left, which rightly worsens local health.
    let hasFailedTwice = fixture.advance(atMost: .seconds(3)) { $0.node.counters.failedProbes == 2 }

    #expect(hasFailedTwice)
    #expect(fixture.status.localHealth == 0)
  }

  @Test func `an acknowledged probe restores health, one point at a time`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.node.detector.probe.worsenHealth(by: 3, fixture.node.settings)
    #expect(fixture.status.localHealth == 3)

    for health in [2, 0] {
      let isReached = fixture.advance(atMost: .seconds(20)) { $0.status.localHealth == health }
      #expect(isReached, "local health \(health)")
    }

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
    // 210 ms and a margin of an eighth, divided by the usual 70 ms between two pings.
    #expect((3.3...3.4).contains(stretch))
    // If all other members are quick, a newcomer's slow acks count only from the fourth on.
    for (acks, shouldStretch) in [(1, false), (2, false), (3, false), (4, true)] {
      var newcomer = MemberEntry(record: Peer(2).record(), since: fixture.node.context.time)
      for _ in 0..<acks { newcomer.ackReceived(after: .milliseconds(140)) }
      let isStretched = fixture.node.context.timeoutMultiplier(for: newcomer) > 1.5
      #expect(isStretched == shouldStretch, "after \(acks) acks")
    }

    // The multiplier has an upper limit.
    fixture.node.context.members.updateObservations(at: index) {
      for _ in 0..<50 { $0.ackReceived(after: .seconds(20)) }
    }
    #expect(fixture.node.context.timeoutMultiplier(for: fixture.node.context.members[index]) == 10)
  }

  @Test func `a member that returns cancels a probe that began during the partition`() {
    var fixture = NodeFixture.settled(peers: 6)
    Self.startFailingProbe(of: Peer(1), on: &fixture)
    fixture.advance(by: .milliseconds(300))
    let peer = Peer(1).inNextIncarnation

    fixture.receive(from: peer, rumours: [peer.record()])
    #expect(fixture.node.detector.probe.attempt == nil)

    let later = fixture.advance(by: .milliseconds(60))
    #expect(later.changes(of: peer) == [])
    #expect(fixture.node.counters.failedProbes == 0)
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

    // One probe in each period, although their timeouts were ten times as long as usual.
    #expect((9...12).contains(probes), "\(probes) in 4 s")
  }

  @Test func `a dozen acks that waited in the socket of a stopped process count as one`() {
    var roundTrip = RoundTrip()
    for second in 0..<20 {
      roundTrip.addMeasurement(.milliseconds(1), at: start + .seconds(second))
    }
    let resumed = start + .seconds(30)

    for age in stride(from: 1300, through: 200, by: -100) { roundTrip.addMeasurement(.milliseconds(age), at: resumed) }

    #expect(roundTrip.bound < 200_000)
  }

  @Test func `a helper that could not reach the target at first may still send an indirect ack`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.silence(Peer(1))
    let request = try fixture.advance(untilSent: .pingRequest, within: .seconds(8))
    let nonce = request.message.nonce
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
    let pingTimes = fixture.timeline(.seconds(8)).sendTimes(of: .ping, to: Peer(1).address)

    // With one member, each probe is a whole round. None of the 20 periods is skipped.
    #expect(pingTimes.count == 20, "\(pingTimes)")
  }

  @Test(arguments: [
    (address: Peer(1).address, shouldEnd: true),
    (address: Peer(2).address, shouldEnd: false),
    (address: nil, shouldEnd: true),
  ])
  func `cancelling ends a probe if it names the target or nobody, but not another member`(
    address: Address?, shouldEnd: Bool
  ) {
    var fixture = NodeFixture.settled(peers: 1)

    fixture.responding = []
    let isProbing = fixture.advance(atMost: .seconds(1)) { $0.node.detector.probe.attempt != nil }
    #expect(isProbing)

    fixture.node.detector.probe.cancel(address)

    let didEnd = fixture.node.detector.probe.attempt == nil
    #expect(didEnd == shouldEnd)
  }

  @Test(arguments: [(status: MemberStatus.suspect, localHealth: 0), (status: .alive, localHealth: 1)])
  func `a failed probe of an alive member worsens local health, but one of a suspect does not`(
    status: MemberStatus, localHealth: Int
  ) {
    var fixture = NodeFixture.settled(peers: 2) {
      $0.helpers = 0  // Without helpers, the node cannot tell whose fault a failure is.
      // The suspicion outlasts the test.
      $0.suspicionMaximum = .seconds(60)
      $0.confirmations = 0
      $0.suspicionMinimum = .seconds(60)
    }
    fixture.silence(Peer(1))

    if status == .suspect { fixture.accuse(Peer(1), by: Peer(2)) }
    #expect(fixture.member(Peer(1))?.status == status)

    let didFail = fixture.advance(atMost: .seconds(10)) { $0.status.counters.failedProbes == 1 }
    #expect(didFail)
    #expect(fixture.member(Peer(1))?.status == .suspect)
    #expect(fixture.status.localHealth == localHealth)
  }

  /// A misdirected response says that another process has the address now.
  @Test func `a probe fails at once on a misdirected response, but only from the target's address`() throws {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.silence(Peer(1))
    let ping = try fixture.advance(untilSent: .ping, to: Peer(1).address, within: .seconds(8))
    let nonce = ping.message.nonce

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

  private static func advance(_ probe: inout Probe, through milliseconds: Range<Int>) {
    var generator = Generator(seed: 1)
    var outbox = Outbox()
    for millisecond in milliseconds {
      let context = Context.withPeers(5, at: .milliseconds(millisecond)) { $0.probesInOrder = false }
      _ = probe.advance(context, using: &generator, into: &outbox)
    }
  }

  @Test func `a misdirected response fails the probe of that member at once, or has it probed next`() throws {
    let context = Context.withPeers(5) { $0.probesInOrder = false }
    var probe = Probe(at: start)

    Self.advance(&probe, through: 0..<1)
    let target = try #require(probe.attempt?.target)
    let other = try #require(Peer.numbered(1...5).first { $0.address != target })

    let failureOfOther = probe.pingMisdirected(to: other.address, context)
    let failureOfTarget = probe.pingMisdirected(to: target, context)
    #expect(failureOfOther == nil)
    #expect(failureOfTarget == Probe.Failure(target: target, pings: 1))

    Self.advance(&probe, through: 400..<402)
    #expect(probe.attempt?.target == other.address)
  }
}
