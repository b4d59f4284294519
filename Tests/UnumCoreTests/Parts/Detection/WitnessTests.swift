// Suspicions in a large cluster: a few *witnesses* keep pinging a suspect, and the other members, the *bystanders*,
// ping it once. Times are in milliseconds.

import Testing

@testable import UnumCore

struct WitnessTests {
  private static let suspect = Peer(7)
  /// With 200 peers, a bystander delays its ping by up to this time.
  private let spreadWindow = 402
  private let pingTimeout = 350
  private let shortestSuspicion = 500
  private let longestSuspicion = 1400
  /// In microseconds. With an eighth added as a margin, it is twice the 70 ms between the pings of a probe.
  private static let slowRoundTrip = 124_445

  /// A bystander with 200 peers. It probes nobody, and the suspect does not respond to it.
  private static func bystander(seed: UInt64 = 1) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: 200, seed: seed) {
      $0.witnesses = 0
      $0.notifyInterval = .seconds(1000)
    }
    fixture.node.detector.probe.stop()
    fixture.silence(suspect)
    return fixture
  }

  /// `hasEvidence` says that the suspect's port has refused the accuser's connection.
  private static func claim(_ state: Record.State, by accuser: Int = 1, hasEvidence: Bool = false) -> Record {
    var record = suspect.record(state, accuser: Peer(accuser).address)
    record.hasEvidence = hasEvidence
    return record
  }

  /// The milliseconds at which the suspect is pinged, and declared dead.
  private static func observe(_ fixture: inout NodeFixture, for time: Duration) -> (pings: [Int], death: Int?) {
    let timeline = fixture.timeline(time)
    let death = timeline.times(when: suspect, becomes: .dead).first
    return (timeline.sendTimes(of: .ping, to: suspect.address), death)
  }

  @Test(arguments: [100, 1000]) func `a member has about eight witnesses at any size`(size: Int) {
    let fixture = NodeFixture.preloaded(peers: size)
    let suspects = 20_000
    // The node is a witness for some share of all addresses, and each other member for an equal share.
    let witnessed = (1...suspects).count { Suspicions.isWitness(of: Peer($0).address, fixture.node.context) }
    let witnessesPerSuspect = Double(size) * Double(witnessed) / Double(suspects)
    #expect((6.5...9.5).contains(witnessesPerSuspect))
  }

  @Test func `a witness pings at once, and needs four pings`() {
    var fixture = NodeFixture.preloaded(peers: 200) { $0.witnesses = 201 }  // All members are witnesses.
    fixture.node.detector.probe.stop()
    fixture.silence(Self.suspect)

    let effects = fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
    #expect(effects.sent(.ping, to: Self.suspect.address).count == 1)

    let (pings, death) = Self.observe(&fixture, for: .milliseconds(550))
    #expect(pings == [100, 200, 300, 400])
    #expect(death == shortestSuspicion)
  }

  @Test func `after a reported death each bystander pings once, in a turn of its own, and then declares the death`()
    throws
  {
    var turns: [Int] = []

    for seed: UInt64 in 1...20 {
      var fixture = Self.bystander(seed: seed)
      fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
      let (pings, death) = Self.observe(&fixture, for: .milliseconds(800))
      try #require(pings.count == 1)
      #expect(death == max(pings[0] + pingTimeout, shortestSuspicion))
      turns.append(pings[0])
    }

    // The turns cover the whole window.
    #expect(turns.min()! < 100)
    #expect((300...spreadWindow).contains(turns.max()!))
  }

  @Test func `no reported death kills a member that responds to the check`() {
    var fixture = Self.bystander()
    fixture.responding.append(Self.suspect)

    fixture.receive(from: Peer(1), rumours: [Self.claim(.dead, hasEvidence: true)])
    let (pings, death) = Self.observe(&fixture, for: .seconds(4))

    #expect(death == nil)
    for (earlier, later) in zip(pings, pings.dropFirst()) { #expect(later - earlier >= spreadWindow) }
  }

  @Test func `once a suspect has responded, no later reported death makes one lost ping a death`() {
    var fixture = Self.bystander()
    fixture.responding.append(Self.suspect)
    fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
    fixture.advance(by: .milliseconds(500))
    fixture.silence(Self.suspect)

    fixture.receive(from: Peer(1), rumours: [Self.suspect.record(.dead, incarnation: Self.suspect.incarnation + 9)])
    let (pings, death) = Self.observe(&fixture, for: .seconds(4))

    #expect(pings.count == 4)
    #expect(death != nil)
  }

  @Test func `without a reported death a bystander waits for the witnesses, and then needs four pings`() throws {
    var fixture = Self.bystander()

    fixture.receive(from: Peer(1), rumours: [Self.claim(.suspect)])
    let (pings, death) = Self.observe(&fixture, for: .seconds(4))

    try #require(pings.count == 4)
    #expect((longestSuspicion...longestSuspicion + spreadWindow).contains(pings[0]))
    #expect(death == pings[3] + pingTimeout)
  }

  @Test func `three accusers make a bystander check, and a later reported death needs no second ping`() {
    var fixture = Self.bystander()

    fixture.receive(from: Peer(1), rumours: (1...3).map { Self.claim(.suspect, by: $0) })
    let hasMissedPing = fixture.advance(atMost: .seconds(1)) {
      $0.node.detector.suspicions[Self.suspect.address]?.missedPings == 1
    }
    #expect(hasMissedPing)
    #expect(fixture.member(Self.suspect)?.status == .suspect)

    var effects = fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
    effects += fixture.advance(by: .milliseconds(150))
    #expect(effects.changes(of: Self.suspect) == [.dead])
    #expect(effects.sent(.ping, to: Self.suspect.address).isEmpty)
  }

  @Test func `a bystander leaves it to the witnesses to dial the suspect's port`() throws {
    for seed: UInt64 in 1...10 {
      var fixture = Self.bystander(seed: seed)
      fixture.receive(from: Peer(1), rumours: [Self.claim(.dead, hasEvidence: true)])
      let timeline = fixture.timeline(.seconds(1))

      #expect(timeline.effects.dialledMembers.isEmpty)
      let pings = timeline.sendTimes(of: .ping, to: Self.suspect.address)
      try #require(pings.count == 1)
      #expect(
        timeline.times(when: Self.suspect, becomes: .dead).first == max(pings[0] + pingTimeout, shortestSuspicion))
    }
  }

  /// The slow round trip doubles the period of 400 ms, but only above 64 members.
  @Test(arguments: [(members: 60, period: 400), (members: 200, period: 800)])
  func `if all acks are slow, a large cluster probes less often`(members: Int, period: Int) throws {
    var fixture = NodeFixture.preloaded(peers: members)
    for second in 1...200 {
      fixture.node.context.members.ackReceived(
        fromMemberAt: 1, after: .microseconds(Self.slowRoundTrip), at: start + .seconds(second))
    }

    let pings = fixture.timeline(.milliseconds(1300)).sendTimes(of: .ping)

    try #require(pings.count > 1)
    let interval = pings[1] - pings[0]
    #expect(abs(interval - period) <= 1)
  }

  /// A new node in a cluster of this size waits 300 ms, and the slow round trip doubles that.
  @Test(arguments: [(roundTripMicroseconds: 1000, wait: 300), (roundTripMicroseconds: Self.slowRoundTrip, wait: 600)])
  func `if all acks are slow, a large cluster waits longer between pulls`(roundTripMicroseconds: Int, wait: Int) {
    var fixture = Self.bystander()
    for second in 1...200 {
      fixture.node.context.members.ackReceived(
        fromMemberAt: 1, after: .microseconds(roundTripMicroseconds), at: start + .seconds(second))
    }
    // Anti-entropy takes note of the round trips only when the list changes.
    fixture.node.gossip.membersChanged(byArrival: false, fixture.node.context)

    fixture.receive(from: Peer(1), digest: NodeFixture.otherDigest)

    let due = fixture.node.gossip.antiEntropy.deadline(fixture.node.settings) - fixture.node.context.time
    let dueMilliseconds = Int(due.microseconds / 1000)
    #expect(abs(dueMilliseconds - wait) <= 1)
  }

  @Test func `a bystander whose pings often get lost checks three times`() throws {
    var fixture = NodeFixture.preloaded(peers: 200) { $0.witnesses = 0 }  // The node is a bystander.
    // Each probe is acknowledged at its second ping.
    let peers = fixture.responding
    for _ in 0..<10 {
      fixture.responding = []
      try fixture.advance(untilSent: .ping, within: .seconds(5))
      fixture.responding = peers
      fixture.advance(by: .milliseconds(100))
    }
    fixture.node.detector.probe.stop()
    fixture.silence(Self.suspect)

    fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
    let (pings, death) = Self.observe(&fixture, for: .seconds(4))

    #expect(pings.count == 3)
    #expect(death != nil)
  }
}
