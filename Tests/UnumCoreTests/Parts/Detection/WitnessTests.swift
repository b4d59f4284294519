// Suspicions in a large cluster, where few members press a suspect and the others check once.

import Testing

@testable import UnumCore

struct WitnessTests {
  private static let suspect = Peer(7)

  /// A bystander among 200, whose window is 402 ms. It probes nobody meanwhile, and the suspect does not respond to it.
  private static func bystander(seed: UInt64 = 1) -> NodeFixture {
    var fixture = NodeFixture.preloaded(peers: 200, seed: seed) {
      $0.witnesses = 0
      $0.notifyInterval = .seconds(1000)
    }
    fixture.node.detector.probe.stop()
    fixture.responding.removeAll { $0 == suspect }
    return fixture
  }

  private static func claim(_ state: Record.State, by accuser: Int = 1, hasEvidence: Bool = false) -> Record {
    var record = suspect.record(state, accuser: Peer(accuser).address)
    record.hasEvidence = hasEvidence
    return record
  }

  /// The milliseconds at which the suspect is pinged, and declared dead.
  private static func watch(_ fixture: inout NodeFixture, for time: Duration) -> (pings: [Int], death: Int?) {
    let all = fixture.timeline(time)
    let death = all.first { [$0.effect].changes(of: suspect) == [.dead] }?.at
    return (all.filter { ![$0.effect].sent(.ping, to: suspect.address).isEmpty }.map(\.at), death)
  }

  @Test(arguments: [100, 1000]) func `a member has about eight witnesses at any size`(size: Int) {
    let fixture = NodeFixture.preloaded(peers: size)
    let pressed = (1...20_000).count { Suspicions.isWitness(of: Peer($0).address, fixture.node.context) }
    #expect((6.5...9.5).contains(Double(pressed * size) / 20_000))
  }

  @Test func `a witness presses at once, and needs four pings`() {
    var fixture = NodeFixture.preloaded(peers: 200) { $0.witnesses = 201 }
    fixture.node.detector.probe.stop()
    fixture.responding.removeAll { $0 == Self.suspect }
    #expect(
      fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)]).sent(.ping, to: Self.suspect.address).count == 1)
    let (pings, death) = Self.watch(&fixture, for: .milliseconds(550))
    #expect(pings == [100, 200, 300, 400] && death == 500, "\(pings), \(death ?? 0)")
  }

  @Test func `after a verdict each bystander pings once, in a turn of its own, and then declares the death`() throws {
    var turns: [Int] = []
    for seed in 1...20 as ClosedRange<UInt64> {
      var fixture = Self.bystander(seed: seed)
      fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
      let (pings, death) = Self.watch(&fixture, for: .milliseconds(800))
      try #require(pings.count == 1)
      #expect(death == max(pings[0] + 350, 500))
      turns.append(pings[0])
    }
    #expect(turns.min()! < 100 && (300...402).contains(turns.max()!), "\(turns)")
  }

  @Test func `no verdict kills a member that responds to the check`() {
    var fixture = Self.bystander()
    fixture.responding.append(Self.suspect)
    fixture.receive(from: Peer(1), rumours: [Self.claim(.dead, hasEvidence: true)])
    let (pings, death) = Self.watch(&fixture, for: .seconds(4))
    #expect(death == nil)
    #expect(zip(pings, pings.dropFirst()).allSatisfy { $1 - $0 >= 402 })
  }

  @Test func `once a suspect has responded, no later verdict makes one lost ping a death`() {
    var fixture = Self.bystander()
    fixture.responding.append(Self.suspect)
    fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
    fixture.advance(by: .milliseconds(500))
    fixture.responding.removeLast()
    fixture.receive(from: Peer(1), rumours: [Self.suspect.record(.dead, incarnation: Self.suspect.incarnation + 9)])
    let (pings, death) = Self.watch(&fixture, for: .seconds(4))
    #expect(pings.count == 4 && death != nil, "\(pings)")
  }

  @Test func `without a verdict a bystander waits for the witnesses, and then needs four pings`() {
    var fixture = Self.bystander()
    fixture.receive(from: Peer(1), rumours: [Self.claim(.suspect)])
    let (pings, death) = Self.watch(&fixture, for: .seconds(4))
    #expect(pings.count == 4 && (1400...1802).contains(pings[0]) && death == pings[3] + 350, "\(pings)")
  }

  @Test func `three accusers make a bystander check, and a later verdict needs no second ping`() {
    var fixture = Self.bystander()
    fixture.receive(from: Peer(1), rumours: (1...3).map { Self.claim(.suspect, by: $0) })
    #expect(
      fixture.advance(atMost: .seconds(1)) { $0.node.detector.suspicions[Self.suspect.address]?.missedPings == 1 })
    #expect(fixture.member(Self.suspect)?.status == .suspect)
    let effects = fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)]) + fixture.advance(by: .milliseconds(150))
    #expect(effects.changes(of: Self.suspect) == [.dead])
    #expect(effects.sent(.ping, to: Self.suspect.address).isEmpty)
  }

  @Test func `a bystander leaves the port to the witnesses`() throws {
    for seed in 1...10 as ClosedRange<UInt64> {
      var fixture = Self.bystander(seed: seed)
      fixture.receive(from: Peer(1), rumours: [Self.claim(.dead, hasEvidence: true)])
      var copy = fixture
      let (pings, death) = Self.watch(&fixture, for: .seconds(1))
      #expect(pings.count == 1 && death == max(pings[0] + 350, 500))
      #expect(!copy.advance(by: .seconds(1)).contains { if case .dial = $0 { true } else { false } })
    }
  }

  @Test(arguments: [(60, 400), (200, 800)])
  func `if all acks are slow, a large cluster probes less often`(members: Int, period: Int) {
    var fixture = NodeFixture.preloaded(peers: members)
    for second in 1...200 {
      fixture.node.context.members.ackReceived(
        fromMemberAt: 1, after: .microseconds(124_445), at: start + .seconds(second))
    }
    let pings = fixture.timeline(.milliseconds(1300)).filter { ![$0.effect].sent(.ping).isEmpty }.map(\.at)
    #expect(pings.count > 1 && abs(pings[1] - pings[0] - period) <= 1, "\(pings)")
  }

  @Test(arguments: [(1000, 300), (124_445, 600)])
  func `if all acks are slow, a large cluster waits longer between pulls`(roundTrip: Int, wait: Int) {
    var fixture = Self.bystander()
    for second in 1...200 {
      fixture.node.context.members.ackReceived(
        fromMemberAt: 1, after: .microseconds(roundTrip), at: start + .seconds(second))
    }
    fixture.node.gossip.membersChanged(byArrival: false, fixture.node.context)
    fixture.receive(from: Peer(1), digest: 1)
    let due = fixture.node.gossip.antiEntropy.deadline(fixture.node.settings) - fixture.node.context.time
    #expect(abs(Int(due.microseconds / 1000) - wait) <= 1, "\(due)")
  }

  @Test func `a bystander whose pings often get lost checks three times`() {
    var fixture = NodeFixture.preloaded(peers: 200) { $0.witnesses = 0 }
    // Each probe is acknowledged at its second ping.
    let peers = fixture.responding
    for _ in 0..<10 {
      fixture.responding = []
      while fixture.advance(by: .milliseconds(1)).sent(.ping).isEmpty {}
      fixture.responding = peers
      fixture.advance(by: .milliseconds(100))
    }
    fixture.node.detector.probe.stop()
    fixture.responding.removeAll { $0 == Self.suspect }
    fixture.receive(from: Peer(1), rumours: [Self.claim(.dead)])
    let (pings, death) = Self.watch(&fixture, for: .seconds(4))
    #expect(pings.count == 3 && death != nil, "\(pings)")
  }
}
