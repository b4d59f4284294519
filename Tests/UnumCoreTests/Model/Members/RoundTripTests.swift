// The estimate of a member's round trip, and its upper bound, which is in microseconds.
//
// As in TCP, the bound is the estimate plus four deviations. The first measurement sets the deviation to half of
// itself, so the first bound is three times that measurement. `start` is time zero.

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
    let deviation: Int64 = 5_000  // A quarter of the way from 4 ms to the 8 ms by which the ack was late.
    #expect(trip.bound == 9_000 + 4 * deviation)
  }

  @Test func `a quicker ack moves the estimate halfway, and does not count as deviation`() {
    var trip = RoundTrip()
    trip.addSample(.milliseconds(16))

    trip.addSample(.milliseconds(8))

    #expect(trip.estimate == .milliseconds(12))
    let deviation: Int64 = 6_000  // A quarter of the way from 8 ms to zero.
    #expect(trip.bound == 12_000 + 4 * deviation)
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
    let resumed = start + .seconds(1)
    trip.recordInterruption(at: resumed)

    // Both pings were sent before the interruption ended, which normally disqualifies their acks.
    let isFirstCounted = trip.addMeasurement(.seconds(1), at: resumed)
    let isSecondCounted = trip.addMeasurement(.seconds(1), at: resumed)

    #expect(isFirstCounted)
    #expect(!isSecondCounted)
    #expect(trip.estimate != nil)
  }

  /// Only an unexpectedly slow ack marks a stall, and so disqualifies the slow acks of pings that were sent before it.
  @Test func `a slow ack counts, although a quick one came after its request`() {
    var trip = RoundTrip()
    trip.addMeasurement(.milliseconds(50), at: start + .milliseconds(1_000))

    // This ping was sent at 950 ms, before the quick ack arrived.
    let isCounted = trip.addMeasurement(.milliseconds(100), at: start + .milliseconds(1_050))

    #expect(isCounted)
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

  @Test func `an ack after a day counts as one after a minute`() throws {
    let day = Duration.seconds(86_400)
    // An estimate of a minute, plus four deviations of a minute.
    let maximumBound = Duration.seconds(300).microseconds

    var steady = RoundTrip()
    for _ in 0..<200 { steady.addSample(day) }
    let estimate = try #require(steady.estimate)
    #expect(estimate > .seconds(59))
    #expect(estimate <= .seconds(60))
    #expect(steady.bound < maximumBound)

    // Alternating extremes give the greatest bound.
    var erratic = RoundTrip()
    // A measurement is capped at twice the bound, so it takes several to reach a minute.
    for _ in 0..<12 { erratic.addSample(day) }
    for _ in 0..<200 {
      erratic.addSample(.zero)
      erratic.addSample(day)
    }
    #expect(erratic.bound <= maximumBound)
  }

  @Test func `slow acks stretch the timeouts for unmeasured members, and the wait for a page`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    let index = fixture.node.context.members.index(of: Peer(1).address)!
    for second in 1...50 {
      fixture.node.context.members.ackReceived(
        fromMemberAt: index, after: .milliseconds(400), at: fixture.node.context.time + .seconds(second))
    }
    let unmeasured = MemberEntry(record: Peer(9).record(), since: start)
    #expect(fixture.node.context.timeoutMultiplier(for: unmeasured) > 2)

    // The node also waits longer for a page from a slow member.
    var antiEntropy = AntiEntropy(at: start, fixture.node.settings)
    var outbox = Outbox()
    antiEntropy.joinAcknowledged(by: Peer(1).address, fixture.node.context, into: &outbox)
    let pull = try #require(antiEntropy.pull)
    #expect(pull.deadline - fixture.node.context.time > .milliseconds(400))
  }
}
