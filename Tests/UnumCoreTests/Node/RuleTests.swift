// Rules of the protocol that no single part shows, each named after what it prevents. Those that are stories, such as
// a second-hand death and the heal after forgetting, are transcripts.

import Testing

@testable import UnumCore

struct RuleTests {
  @Test func `confirmations are passed on, although they do not outrank the record held`() {
    var fixture = NodeFixture.settled(peers: 8)
    let peers = fixture.responding
    fixture.responding = []
    fixture.accuse(peers[0], by: peers[1])
    fixture.advance(by: .milliseconds(50))
    for (accuser, isNews) in [(2, true), (3, true), (4, false), (2, false)] {
      let effects = fixture.accuse(peers[0], by: peers[accuser]) + fixture.advance(by: .milliseconds(15))
      let told = effects.sent(.gossip).flatMap(\.message.rumours)
      let isPassedOn = told.contains { $0.accuser == peers[accuser].address && $0.address == peers[0].address }
      #expect(isPassedOn == isNews, "accuser \(accuser)")
    }
  }

  @Test func `an accuser who is not alive confirms nothing`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.accuse(Peer(1), by: Peer(2))
    let unverifiedPeer = Peer(99).address
    fixture.receive(from: Peer(3), rumours: [Peer(1).record(.suspect, accuser: unverifiedPeer)])
    #expect(fixture.node.detector.suspicions[Peer(1).address]?.accusers == [Peer(2).address])
  }

  @Test func `an old accusation gets our record in response, or it would go round for ever`() {
    var fixture = NodeFixture.settled(peers: 3)
    var refuted = Peer(1)
    refuted.incarnation += 1
    fixture.receive(from: refuted, rumours: [refuted.record()])
    fixture.advance(by: .seconds(1))
    for state in [Record.State.suspect, .dead, .left] {
      let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(state)])
      let response = effects.sent(.gossip, to: Peer(2).address).first?.message.rumours.first
      #expect(response == refuted.record(), "\(state)")
      #expect(effects.changes(of: Peer(1)) == [])
    }
    #expect(fixture.receive(from: Peer(2), rumours: [Peer(1).record(.alive)]).sent(.gossip).isEmpty)
  }

  @Test func `an incarnation that no clock can have reached is checked with the member, not merged`() {
    let limit = NodeFixture.wall + 86_400_000_000
    for state in Record.State.allCases {
      var fixture = NodeFixture.settled(peers: 3)
      let future = Peer(1).record(state, incarnation: limit + 60_000_000)
      let effects = fixture.receive(from: Peer(2), rumours: [future])
      #expect(fixture.member(Peer(1))?.incarnation == Peer(1).incarnation)
      #expect(fixture.member(Peer(1))?.status == .alive)
      #expect(effects.sent(.ping, to: Peer(1).address).count == 1)
      #expect(fixture.node.outbox.counters.dropCount(.incarnation) == 1)
      #expect(effects.rumours(about: Peer(1).address).allSatisfy { $0.incarnation == Peer(1).incarnation })
    }
    // A little ahead only means that a clock runs fast.
    var fixture = NodeFixture.settled(peers: 3)
    fixture.receive(from: Peer(2), rumours: [Peer(1).record(.alive, incarnation: limit - 1)])
    #expect(fixture.member(Peer(1))?.incarnation == limit - 1)
  }

  @Test func `a forged goodbye is passed to the member itself, so that it can refute it`() {
    var fixture = NodeFixture.settled(peers: 5)
    let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.left)])
    let ping = effects.sent(.ping, to: Peer(1).address).first
    #expect(ping?.message.rumours.first == Peer(1).record(.left))
    // A member that says goodbye itself is not pinged.
    #expect(fixture.receive(from: Peer(3), rumours: [Peer(3).record(.left)]).sent(.ping, to: Peer(3).address).isEmpty)
  }

  @Test func `in a large cluster only sixteen members pass a goodbye to the member it names`() {
    var told = 0
    for seed in 1...40 as ClosedRange<UInt64> {
      var fixture = NodeFixture(seed: seed)
      fixture.join([Peer(1), Peer(2)], responding: false)
      for start in [3, 23, 43] { fixture.meet((start..<min(start + 20, 64)).map { Peer($0) }, reportedBy: Peer(2)) }
      told += fixture.receive(from: Peer(2), rumours: [Peer(1).record(.left)]).sent(.ping, to: Peer(1).address).count
    }
    // Sixteen of sixty-four: a quarter of forty.
    #expect((4...18).contains(told), "\(told)")
  }

  @Test func `the next datagram to a suspect carries the accusation`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.accuse(Peer(1), by: Peer(2))
    for effect in fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 3).sent(.ack) {
      #expect(effect.message.rumours.first == Peer(1).record(.suspect, accuser: Peer(2).address))
    }
  }

  @Test func `no notify that is accepted can make the value unwritable`() {
    var generator = Generator(seed: 4)
    let ceiling = GenerationCeiling(wall: NodeFixture.wall, released: Settings().released).forUnverifiedPeers
    var fixture = NodeFixture()
    fixture.advance(by: .seconds(2))
    let top = GenerationCeiling(wall: fixture.now.wall, released: Settings().released).forUnverifiedPeers
    let generations =
      [0, 1, ceiling - 1, top, top + 1, top + 2, 1 << 53, .max] + (0..<40).map { _ in generator.next() >> 8 }
    for generation in generations {
      let stamp = Stamp(generation: generation, value: .max)
      let results = fixture.handle(.notified(stamp, by: "liar", RequestID(1))).results
      #expect(results == [generation <= top ? .done(stamp) : .aboveCeiling(top)], "\(generation)")
      let written = fixture.handle(.setRequested(1, RequestID(2))).results
      #expect(written == [.done(fixture.node.stamp)])
      #expect(fixture.node.stamp.value == 1)
    }
    #expect(fixture.node.outbox.counters.dropCount(.notify) > 10)
  }

  @Test func `a member's stamp above the ceiling is ignored`() {
    var fixture = NodeFixture.settled(peers: 2)
    var liar = Peer(1)
    liar.stamp = Stamp(generation: fixture.node.context.ceiling.forMembers + 1, value: 1)
    #expect(fixture.receive(from: liar).published == [])
    #expect(fixture.node.outbox.counters.dropCount(.stamp) == 1)
    liar.stamp.generation -= 1
    #expect(fixture.receive(from: liar).published == [liar.stamp])
    // Here our own sets end until the clock has moved on: with a clear result, and no trap.
    #expect(fixture.handle(.setRequested(1, RequestID(1))).results == [.aboveCeiling(liar.stamp.generation)])
    fixture.advance(by: .seconds(1))
    #expect(fixture.handle(.setRequested(1, RequestID(1))).results == [.done(fixture.node.stamp)])
  }

  @Test func `hostile bytes cost a counter each, and at most a response of 18 bytes`() {
    var fixture = NodeFixture.settled(peers: 2)
    let before = fixture.status
    var generator = Generator(seed: 9)
    for length in 0..<1_300 {
      let bytes = (0..<length).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
      let effects = fixture.handle(.received(bytes, from: Peer(1).address))
      let response = Header(cluster: NodeFixture.cluster).response(to: bytes)
      #expect(effects.isEmpty || effects == [.send(response, to: Peer(1).address)])
    }
    #expect(fixture.status.members.map(\.address) == before.members.map(\.address))
    #expect(DropReason.allCases.reduce(0) { $0 + fixture.node.outbox.counters.dropCount($1) } == 1_300)
  }

  @Test func `a node reports its own write within a second, as it does those of peers`() {
    var fixture = NodeFixture.settled(peers: 2)
    let isSummary = { (report: Report) in if case .summary = report { true } else { false } }
    #expect((0..<6_000).contains { _ in fixture.advance(by: .milliseconds(1)).reports.contains(where: isSummary) })
    fixture.advance(by: .milliseconds(1_100))
    var effects = fixture.handle(.setRequested(77, RequestID(1)))
    effects += fixture.advance(by: .milliseconds(1_000))
    #expect(effects.reports.contains(where: isSummary))
  }
}
