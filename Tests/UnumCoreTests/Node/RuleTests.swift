// Rules of the protocol that span several parts of a node. Rules that need several nodes are in `Scenarios`.
//
// A *confirmation* is a further member's accusation of a suspect. A *goodbye* is a record in the state `left`. The
// *ceiling* is the highest generation that a node accepts, and rises with its clock. `Peer(0)` is the node itself.

import Testing

@testable import UnumCore

struct RuleTests {
  @Test func `confirmations are passed on, although they do not outrank the record held`() {
    var fixture = NodeFixture.settled(peers: 8)
    let suspect = Peer(1)
    fixture.responding = []
    fixture.accuse(suspect, by: Peer(2))
    fixture.advance(by: .milliseconds(50))

    // Only the first two confirmations count.
    let confirmations = [
      (accuser: Peer(3), isNews: true),
      (accuser: Peer(4), isNews: true),
      (accuser: Peer(5), isNews: false),
      (accuser: Peer(3), isNews: false),
    ]
    for (accuser, isNews) in confirmations {
      let effects = fixture.accuse(suspect, by: accuser) + fixture.advance(by: .milliseconds(15))
      let rumours = effects.sent(.gossip).flatMap(\.message.rumours)
      let isPassedOn = rumours.contains { $0.address == suspect.address && $0.accuser == accuser.address }
      #expect(isPassedOn == isNews, "accuser \(accuser.name)")
    }
  }

  @Test func `an accuser who is not alive confirms nothing`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.accuse(Peer(1), by: Peer(2))
    let unverifiedPeer = Peer(99).address

    fixture.receive(from: Peer(3), rumours: [Peer(1).record(.suspect, accuser: unverifiedPeer)])

    #expect(fixture.node.detector.suspicions[Peer(1).address]?.accusers == [Peer(2).address])
  }

  @Test func `an old accusation gets the newer record in response, or it would go round for ever`() {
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

    // An old claim that the member is alive does no harm, so it gets no response.
    let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.alive)])

    #expect(effects.sent(.gossip).isEmpty)
  }

  /// The highest incarnation that a node accepts second-hand at its start: its clock plus a day, in microseconds.
  private let incarnationLimit = NodeFixture.wall + 86_400_000_000

  @Test(arguments: Record.State.allCases)
  func `an incarnation that no clock can have reached is checked with the member, not merged`(state: Record.State) {
    var fixture = NodeFixture.settled(peers: 3)
    let minute: UInt64 = 60_000_000
    let future = Peer(1).record(state, incarnation: incarnationLimit + minute)

    let effects = fixture.receive(from: Peer(2), rumours: [future])

    #expect(fixture.member(Peer(1))?.incarnation == Peer(1).incarnation)
    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(effects.sent(.ping, to: Peer(1).address).count == 1)
    #expect(fixture.node.outbox.counters.dropCount(.incarnation) == 1)
    #expect(effects.rumours(about: Peer(1).address).allSatisfy { $0.incarnation == Peer(1).incarnation })
  }

  @Test func `an incarnation that is less than a day ahead is merged`() {
    var fixture = NodeFixture.settled(peers: 3)

    fixture.receive(from: Peer(2), rumours: [Peer(1).record(.alive, incarnation: incarnationLimit - 1)])

    #expect(fixture.member(Peer(1))?.incarnation == incarnationLimit - 1)
  }

  @Test func `a forged goodbye is passed to the member itself, so that it can refute it`() {
    var fixture = NodeFixture.settled(peers: 5)
    var effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.left)])
    let ping = effects.sent(.ping, to: Peer(1).address).first
    #expect(ping?.message.rumours.first == Peer(1).record(.left))

    // A member that says goodbye itself is not pinged.
    effects = fixture.receive(from: Peer(3), rumours: [Peer(3).record(.left)])
    #expect(effects.sent(.ping, to: Peer(3).address).isEmpty)
  }

  @Test func `in a large cluster only sixteen members pass a goodbye to the member it names`() {
    var pings = 0
    for seed: UInt64 in 1...40 {
      var fixture = NodeFixture(seed: seed)
      fixture.join([Peer(1), Peer(2)], responding: false)
      // Sixty more members, in batches that fit into a datagram.
      for numbers in [3...22, 23...42, 43...62] { fixture.meet(numbers.map { Peer($0) }, reportedBy: Peer(2)) }
      let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.left)])
      pings += effects.sent(.ping, to: Peer(1).address).count
    }

    // Each of the 63 members pings with a chance of about 16 in 63, so about 10 of the 40 runs should have a ping.
    #expect((4...18).contains(pings))
  }

  @Test func `the next datagram to a suspect carries the accusation`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.accuse(Peer(1), by: Peer(2))

    let acks = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 3).sent(.ack)

    #expect(acks.map(\.message.rumours.first) == [Peer(1).record(.suspect, accuser: Peer(2).address)])
  }

  @Test func `no notify that is accepted can make the value unwritable`() {
    var generator = Generator(seed: 4)
    let ceilingAtStart = GenerationCeiling(wall: NodeFixture.wall, released: Settings().released).forUnverifiedPeers
    var fixture = NodeFixture()
    fixture.advance(by: .seconds(2))
    let ceiling = GenerationCeiling(wall: fixture.now.wall, released: Settings().released).forUnverifiedPeers
    let boundaries: [UInt64] = [0, 1, ceilingAtStart - 1, ceiling, ceiling + 1, ceiling + 2, 1 << 53, .max]
    // The ceiling is below 2^52, so most of these are refused.
    let random56Bits = (0..<40).map { _ in generator.next() >> 8 }

    for generation in boundaries + random56Bits {
      let stamp = Stamp(generation: generation, value: .max)
      let expected: RequestResult = generation <= ceiling ? .done(stamp) : .aboveCeiling(ceiling)
      let results = fixture.handle(.notified(stamp, by: "liar", RequestID(1))).results
      #expect(results == [expected], "\(generation)")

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

    var effects = fixture.receive(from: liar)
    #expect(effects.published == [])
    #expect(fixture.node.outbox.counters.dropCount(.stamp) == 1)

    liar.stamp.generation -= 1
    effects = fixture.receive(from: liar)
    #expect(effects.published == [liar.stamp])

    // The stamp is now at the ceiling, so writes are refused until the clock advances.
    effects = fixture.handle(.setRequested(1, RequestID(1)))
    #expect(effects.results == [.aboveCeiling(liar.stamp.generation)])

    fixture.advance(by: .seconds(1))
    effects = fixture.handle(.setRequested(1, RequestID(1)))
    #expect(effects.results == [.done(fixture.node.stamp)])
  }

  @Test func `each datagram of random bytes is counted as dropped, and gets at most the incompatible response`() {
    var fixture = NodeFixture.settled(peers: 2)
    let before = fixture.status
    var generator = Generator(seed: 9)

    // Every length, up to more than the largest datagram of 1,232 bytes.
    for length in 0..<1_300 {
      let bytes = (0..<length).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
      let effects = fixture.handle(.received(bytes, from: Peer(1).address))
      let response = Header(cluster: NodeFixture.cluster).response(to: bytes)
      if !effects.isEmpty { #expect(effects == [.send(response, to: Peer(1).address)]) }
    }
    #expect(fixture.status.members.map(\.address) == before.members.map(\.address))

    let drops = DropReason.allCases.map { fixture.node.outbox.counters.dropCount($0) }
    #expect(drops.reduce(0, +) == 1_300)
  }

  @Test func `a node reports its own write within a second, as it does those of peers`() {
    var fixture = NodeFixture.settled(peers: 2)
    func isSummary(_ report: Report) -> Bool { if case .summary = report { true } else { false } }
    // The write comes 1.1 seconds after a periodic summary, so the next periodic one is far away.
    var sawSummary = false
    let deadline = fixture.elapsed + .seconds(6)
    while !sawSummary, fixture.elapsed < deadline {
      sawSummary = fixture.advance(by: .milliseconds(1)).reports.contains(where: isSummary)
    }
    #expect(sawSummary)

    fixture.advance(by: .milliseconds(1_100))
    var effects = fixture.handle(.setRequested(77, RequestID(1)))
    effects += fixture.advance(by: .milliseconds(1_000))
    #expect(effects.reports.contains(where: isSummary))
  }
}
