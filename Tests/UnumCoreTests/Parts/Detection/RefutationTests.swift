// How a node refutes records of itself that it did not make. An *accusation* has the node's own incarnation. A *rival*
// record has a higher one, and rival records that keep coming are a *conflict*.
//
// To *outbid* a record is to take an incarnation above it. `own` is the node's incarnation, peer 0 is the node itself,
// and a period is 400 ms.

import Testing

@testable import UnumCore

struct RefutationTests {
  private let settings = Settings()
  private func instant(ms: Int64) -> Instant { start + .milliseconds(ms) }
  private func suspicion(incarnation: UInt64) -> Record { Peer(0).record(.suspect, incarnation: incarnation) }

  @Test func `a suspect that restarted behind a port mapping learns of the accusation in the first response`() throws {
    var fixture = NodeFixture.settled(peers: 4)
    fixture.accuse(Peer(2), by: Peer(3))
    let restarted = Peer(2).withUnknownCookie

    let effects = fixture.receiveJoin(from: restarted, source: Peer(9).address, nonce: 7)

    let ack = try #require(effects.sent(.ack, to: Peer(9).address).first)
    #expect(ack.message.rumours.first?.address == Peer(2).address)
    #expect(ack.message.rumours.first?.state == .suspect)
  }

  @Test func `an accusation is refuted at once, even at the start, and the next one a period later`() {
    var refutation = Refutation(at: start)

    refutation.enqueue(suspicion(incarnation: 5), own: 5)
    #expect(refutation.dequeue(at: start, settings) == suspicion(incarnation: 5))

    refutation.enqueue(suspicion(incarnation: 6), own: 6)
    #expect(refutation.deadline == instant(ms: 400))
    #expect(refutation.dequeue(at: instant(ms: 399), settings) == nil)
    #expect(refutation.dequeue(at: instant(ms: 400), settings) == suspicion(incarnation: 6))
  }

  @Test func `accusations alone never double the wait, or packet loss would kill an active member`() {
    var refutation = Refutation(at: start)

    var times: [Int64] = []
    for millisecond in stride(from: Int64(0), to: 4_000, by: 10) {
      refutation.enqueue(suspicion(incarnation: 5), own: 5)
      if refutation.dequeue(at: instant(ms: millisecond), settings) != nil { times.append(millisecond) }
    }

    #expect(times == Array(stride(from: 0, to: 4_000, by: 400)))
  }

  /// The milliseconds at which the node refutes, if a rival record arrives every `interval` milliseconds.
  private func refutationTimes(withRivalEvery interval: Int, until end: Int64) -> [Int64] {
    var refutation = Refutation(at: start)
    var times: [Int64] = []
    for millisecond in stride(from: 0, to: end, by: interval) {
      refutation.enqueue(suspicion(incarnation: UInt64(10 + millisecond)), own: 5)
      if refutation.dequeue(at: instant(ms: millisecond), settings) != nil { times.append(millisecond) }
    }
    return times
  }

  @Test func `claims that follow each other are outbid more and more rarely, down to once a minute`() {
    let times = refutationTimes(withRivalEvery: 10, until: 400_000)
    let waits = zip(times, times.dropFirst()).map { earlier, later in later - earlier }
    #expect(waits.prefix(8) == [400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200])
    #expect(waits.dropFirst(8).allSatisfy { $0 == 60_000 })
    #expect(waits.count > 10)
  }

  @Test func `a rival that outbids us once a second costs no more than one that does so at once`() {
    // In an hour: one refutation a minute, and a few more while the wait still grows.
    #expect(refutationTimes(withRivalEvery: 1_000, until: 3_600_000).count < 70)
  }

  @Test func `a minute of quiet ends a conflict`() {
    var refutation = Refutation(at: start)
    // Six rival records are outbid, each as early as possible. The wait doubles each time.
    var time: Int64 = 0
    for _ in 0..<6 {
      refutation.enqueue(suspicion(incarnation: UInt64(10 + time)), own: 5)
      while refutation.dequeue(at: instant(ms: time), settings) == nil { time += 10 }
    }

    let sixthWait: Int64 = 12_800
    let justOverOneMinute: Int64 = 60_001
    time += sixthWait + justOverOneMinute
    refutation.enqueue(suspicion(incarnation: 9), own: 5)
    #expect(refutation.dequeue(at: instant(ms: time), settings) != nil)

    // The wait is back at one period.
    refutation.enqueue(suspicion(incarnation: 11), own: 5)
    #expect(refutation.deadline == instant(ms: time + 400))
  }

  @Test func `a conflict delays no response to an accusation`() {
    var refutation = Refutation(at: start)
    // After these three refutations, the next rival record has to wait until 2,800 ms.
    for time in [0, 400, 1_200] as [Int64] {
      refutation.enqueue(suspicion(incarnation: 9), own: 5)
      #expect(refutation.dequeue(at: instant(ms: time), settings) != nil)
    }

    refutation.enqueue(suspicion(incarnation: 9), own: 5)
    refutation.enqueue(suspicion(incarnation: 5), own: 5)
    #expect(refutation.dequeue(at: instant(ms: 1_300), settings) == suspicion(incarnation: 5))
  }

  @Test func `the highest of several records is the one that is outbid`() {
    var refutation = Refutation(at: start)

    for incarnation in [5, 9, 7] as [UInt64] { refutation.enqueue(suspicion(incarnation: incarnation), own: 5) }

    #expect(refutation.deadline == start)
    #expect(refutation.dequeue(at: instant(ms: 1), settings) == suspicion(incarnation: 9))
    // That refutation also covers the accusation of incarnation 5.
    #expect(refutation.deadline == .distantFuture)
  }

  @Test func `a record with the highest possible incarnation does not hide a refutable accusation`() {
    var refutation = Refutation(at: start)

    refutation.enqueue(suspicion(incarnation: Wire.maximumIncarnation), own: 5)
    #expect(refutation.deadline == .distantFuture)

    refutation.enqueue(suspicion(incarnation: 5), own: 5)
    refutation.enqueue(suspicion(incarnation: Wire.maximumIncarnation), own: 5)
    #expect(refutation.dequeue(at: instant(ms: 1), settings) == suspicion(incarnation: 5))
  }

  /// Being suspected or declared dead suggests that the node is slow, and costs a point of local health.
  @Test(arguments: [
    (state: Record.State.suspect, localHealth: 1),
    (state: .dead, localHealth: 1),
    (state: .left, localHealth: 0),
  ])
  func `a node refutes any claim against it, and spreads that in its next datagrams`(
    state: Record.State, localHealth: Int
  ) {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)])
    fixture.advance(by: .seconds(1))
    let before = fixture.ownRecord.incarnation
    var accusation = fixture.ownRecord
    accusation.state = state

    let effects = fixture.receive(from: Peer(1), rumours: [accusation])

    #expect(fixture.ownRecord.incarnation == before + 1)
    #expect(fixture.ownRecord.state == .alive)
    #expect(effects.rumours(about: fixture.ownRecord.address).contains(fixture.ownRecord))
    #expect(effects.reports == [.refuted(state.status, incarnation: before + 1)])
    #expect(fixture.node.counters.refutations == 1)
    #expect(fixture.status.localHealth == localHealth)
  }

  @Test func `an outdated accusation costs no new incarnation, and gets our current record in response`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(1))
    var old = fixture.ownRecord
    old.state = .dead
    old.incarnation -= 1
    let before = fixture.ownRecord

    let effects = fixture.receive(from: Peer(1), rumours: [old])

    #expect(fixture.ownRecord == before)
    #expect(effects.sent(.gossip, to: Peer(1).address).first?.message.rumours.first == before)
  }

  @Test func `a claim near the highest incarnation is not outbid, so room to refute remains`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)])
    let before = fixture.ownRecord.incarnation

    for claim in [Wire.maximumIncarnation, Wire.maximumIncarnation - 1, Wire.maximumIncarnation / 2] {
      fixture.receive(from: Peer(1), rumours: [Peer(0).record(incarnation: claim)])
      fixture.advance(by: .seconds(1))
    }
    #expect(fixture.ownRecord.incarnation == before)

    let accusation = Peer(0).record(.suspect, incarnation: before, accuser: Peer(1).address)
    fixture.receive(from: Peer(1), rumours: [accusation])
    #expect(fixture.ownRecord.incarnation == before + 1)
  }

  @Test func `a node refutes the worst of the claims against it`() {
    var refutation = Refutation(at: start)
    refutation.enqueue(Peer(0).record(.dead), own: Peer(0).incarnation)
    refutation.enqueue(Peer(0).record(.suspect), own: Peer(0).incarnation)

    let refuted = refutation.dequeue(at: refutation.deadline, settings)

    #expect(refuted?.state == .dead)
    #expect(refutation.deadline == .distantFuture)
  }

  @Test func `a claim that our incarnation already outranks is dropped`() {
    var refutation = Refutation(at: start)
    let result = refutation.merge(suspicion(incarnation: 10), own: Peer(0).record(incarnation: 10))
    #expect(result == .disputed)

    // Meanwhile the node has raised its incarnation for another reason.
    let record = refutation.takeRecordToRefute(own: Peer(0).record(incarnation: 11), at: start, settings)
    #expect(record == nil)
  }

  @Test func `in a conflict over its address a node spreads no record of itself until it may outbid`() {
    var fixture = NodeFixture.settled(peers: 2)
    // Six rival records raise the wait for the next refutation to 12.8 s.
    for _ in 0..<6 {
      let claim = Peer(0).record(.suspect, incarnation: fixture.ownRecord.incarnation + 1, accuser: Peer(1).address)
      fixture.receive(from: Peer(1), rumours: [claim])
      let isOutbid = fixture.advance(atMost: .seconds(60)) { $0.ownRecord.incarnation > claim.incarnation }
      #expect(isOutbid)
    }

    // Our last record has been passed on as often as any news is.
    fixture.advance(by: .seconds(4))
    let claim = Peer(0).record(.alive, incarnation: fixture.ownRecord.incarnation + 1)
    let effects = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 5, rumours: [claim])
    #expect(effects.sent(.ack, to: Peer(1).address).count == 1)
    #expect(effects.rumours(about: Peer(0).address).isEmpty, "the rival record outranks ours")
  }

  @Test func `a response to a suspect carries the accusation to its advertised address, whatever the source`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)])
    fixture.accuse(Peer(1), by: Peer(2))
    let mapped = Peer(1).address.with(port: 9999)

    let effects = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), source: mapped, nonce: 5, padded: 200)

    let rumours = effects.sent(to: Peer(1).address).flatMap(\.message.rumours)
    let recordsOfPeer = rumours.filter { $0.address == Peer(1).address }
    #expect(recordsOfPeer.contains { $0.state == .suspect })
  }
}
