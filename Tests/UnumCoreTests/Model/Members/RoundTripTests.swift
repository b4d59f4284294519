// The estimate of a member's round trip, and its upper bound.

import Testing

@testable import UnumCore

struct RoundTripTests {
  @Test func `nothing is known before the first measurement, which counts in full`() {
    var trip = RoundTrip()
    #expect(trip.estimate == nil)
    #expect(trip.bound == 0)
    trip.addSample(.milliseconds(8))
    #expect(trip.estimate == .milliseconds(8))
    #expect(trip.bound == 24_000)
  }

  @Test func `each further measurement moves the estimate by an eighth, and the deviation by a quarter`() {
    var trip = RoundTrip()
    trip.addSample(.milliseconds(8))
    trip.addSample(.milliseconds(16))
    #expect(trip.estimate == .milliseconds(9))
    #expect(trip.bound == 9_000 + 4 * 5_000)
  }

  @Test func `a quicker ack moves the estimate halfway, and does not count as deviation`() {
    var trip = RoundTrip()
    trip.addSample(.milliseconds(16))
    trip.addSample(.milliseconds(8))
    #expect(trip.estimate == .milliseconds(12))
    #expect(trip.bound == 12_000 + 4 * 6_000)
  }

  @Test func `one slow ack is nearly forgotten after four quick ones`() {
    var trip = RoundTrip()
    trip.addSample(.milliseconds(140))
    #expect(trip.bound == 420_000)
    for _ in 0..<4 { trip.addSample(.milliseconds(1)) }
    #expect(trip.bound < 100_000)
  }

  @Test func `the first ack counts, even if it was held up`() {
    var trip = RoundTrip()
    trip.recordInterruption(at: Instant(microseconds: 1_000_000))
    let counted = (0..<2).map { _ in trip.addMeasurement(.seconds(1), at: Instant(microseconds: 1_000_000)) }
    #expect(counted == [true, false])
    #expect(trip.estimate != nil)
  }

  /// Only acks that waited together count once.
  @Test func `a slow ack counts, although a quick one came after its request`() {
    var trip = RoundTrip()
    trip.addMeasurement(.milliseconds(50), at: Instant(microseconds: 1_000_000))
    let counts = trip.addMeasurement(.milliseconds(100), at: Instant(microseconds: 1_050_000))
    #expect(counts)
  }

  @Test func `steady round trips end with a bound that is an eighth above the estimate`() {
    var trip = RoundTrip()
    for _ in 0..<200 { trip.addSample(.microseconds(500)) }
    #expect(trip.estimate == .microseconds(500))
    #expect(trip.bound == 562)
  }

  @Test func `a round trip of zero or less still counts as measured`() {
    for duration in [Duration.zero, .microseconds(-5)] {
      var trip = RoundTrip()
      for _ in 0..<50 { trip.addSample(duration) }
      #expect(trip.estimate == .microseconds(1))
    }
  }

  @Test func `an ack after a day counts as one after a minute`() {
    var trip = RoundTrip()
    for _ in 0..<200 { trip.addSample(.seconds(86_400)) }
    #expect(trip.estimate.map { $0 > .seconds(59) && $0 <= .seconds(60) } == true)
    #expect(trip.bound < 300_000_000)
    // And once more, from where the bound is greatest.
    var slow = RoundTrip()
    for _ in 0..<12 { slow.addSample(.seconds(86_400)) }
    for _ in 0..<200 {
      slow.addSample(.zero)
      slow.addSample(.seconds(86_400))
    }
    #expect(slow.bound <= 300_000_000)
  }

  @Test func `slow acks stretch the timeouts for unmeasured members, and the wait for a page`() {
    var fixture = NodeFixture.settled(peers: 2)
    let index = fixture.node.context.members.index(of: Peer(1).address)!
    for second in 1...50 {
      fixture.node.context.members.ackReceived(
        fromMemberAt: index, after: .milliseconds(400), at: fixture.node.context.time + .seconds(second))
    }
    let unverifiedPeer = MemberEntry(record: Peer(9).record(), since: start)
    #expect(fixture.node.context.timeoutMultiplier(for: unverifiedPeer) > 2)
    // The node also waits longer for a page from a slow member.
    var antiEntropy = AntiEntropy(at: start, fixture.node.settings)
    var outbox = Outbox()
    antiEntropy.joinAcknowledged(by: Peer(1).address, fixture.node.context, into: &outbox)
    let wait = antiEntropy.pull.map { $0.deadline - fixture.node.context.time } ?? .zero
    #expect(wait > .milliseconds(400), "\(wait)")
  }
}
