// The highest generation that a node accepts, which follows the clock.
//
// The ceiling is the clock in microseconds since 1970, plus a margin: 25 years for unverified peers, and 50 for
// members. A clock before the program's release date counts as that date.

import Testing

@testable import UnumCore

struct GenerationCeilingTests {
  private static let released: UInt64 = 1_795_219_200_000_000
  private static let year: UInt64 = 365 * 86_400_000_000
  private static let year2200: UInt64 = 7_258_118_400_000_000
  /// Readings of the wall clock, in microseconds and in ascending order.
  private static let wallClocks: [UInt64] = [
    0, 1, released - 1, released, released + 1, released + 1_000_000, year2200, 1 << 62, .max,
  ]

  private func ceiling(_ wall: UInt64) -> GenerationCeiling { GenerationCeiling(wall: wall, released: Self.released) }

  @Test func `the ceiling never falls while the clock rises`() {
    for (earlier, later) in zip(Self.wallClocks, Self.wallClocks.dropFirst()) {
      #expect(ceiling(earlier).forUnverifiedPeers <= ceiling(later).forUnverifiedPeers)
      #expect(ceiling(earlier).forMembers <= ceiling(later).forMembers)
      #expect(ceiling(earlier).forSecondHandIncarnations <= ceiling(later).forSecondHandIncarnations)
    }
    // The ceiling rises by a million generations a second, which is faster than anyone writes.
    let atRelease = ceiling(Self.released)
    let secondLater = ceiling(Self.released + 1_000_000)
    #expect(secondLater.forUnverifiedPeers - atRelease.forUnverifiedPeers == 1_000_000)
  }

  @Test func `the ceilings are 25 and 50 years above the clock`() {
    for wall in Self.wallClocks {
      #expect(ceiling(wall).forUnverifiedPeers == ceiling(wall).effectiveClock + 25 * Self.year)
      #expect(ceiling(wall).forMembers == ceiling(wall).effectiveClock + 50 * Self.year)
    }
  }

  @Test func `the ceiling stays below 2^53, whatever the clock says`() {
    for wall in Self.wallClocks { #expect(ceiling(wall).forMembers < 1 << 53) }
  }

  @Test func `a clock that says 1970 is read as the release date`() {
    #expect(ceiling(0).effectiveClock == Self.released)
    #expect(ceiling(Self.released + 5).effectiveClock == Self.released + 5)
  }

  @Test func `a notify above the ceiling changes nothing and its result is the ceiling`() {
    var fixture = NodeFixture.settled(peers: 2)
    let ceiling = GenerationCeiling(wall: fixture.now.wall, released: 0).forUnverifiedPeers

    let above = fixture.handle(.notified(Stamp(generation: ceiling + 1, value: 5), by: "liar", RequestID(1)))
    #expect(above.results == [.aboveCeiling(ceiling)])
    #expect(above.published.isEmpty)
    #expect(fixture.status.stamp == .initial)

    let highest = Stamp(generation: ceiling, value: 5)
    let atCeiling = fixture.handle(.notified(highest, by: "liar", RequestID(2)))
    #expect(atCeiling.results == [.done(highest)])
  }

  @Test(arguments: [(excess: 0, isAdopted: true), (excess: 1, isAdopted: false)] as [(UInt64, Bool)])
  func `a member's stamp is adopted up to 50 years above the wall clock`(excess: UInt64, isAdopted: Bool) {
    var fixture = NodeFixture.settled(peers: 1)
    let stamp = Stamp(generation: fixture.generation() + 50 * Self.year + excess, value: 1)

    let effects = fixture.receiveGossip(stamp, age: .unknown)

    #expect(effects.published == (isAdopted ? [stamp] : []))
  }

  @Test func `a host whose clock is unset takes an honest notify 24 years after the release`() {
    var fixture = NodeFixture(wall: 1)
    let honest = Stamp(generation: Self.released + 24 * Self.year, value: 1)

    #expect(fixture.receiveNotify(honest).published == [honest])
  }

  @Test func `the cluster's clock takes no write above the ceiling of notifies`() {
    let thirtyYears = Duration.microseconds(30 * Self.year)
    let fixture = NodeFixture.withClocks([thirtyYears, thirtyYears])

    #expect(fixture.nextGeneration == fixture.generation() + 25 * Self.year)
  }

  @Test func `a false age takes no write above the ceiling of notifies`() {
    var fixture = NodeFixture.settled(peers: 1)

    let held = fixture.stamp(1, in: .microseconds(24 * Self.year))
    fixture.receiveGossip(held, age: .known(.microseconds(8 * Self.year)))

    #expect(fixture.nextGeneration == fixture.generation() + 25 * Self.year)
  }

  @Test func `between the two ceilings a write adds one, whatever the stamp's age`() {
    var fixture = NodeFixture.settled(peers: 1)
    let held = fixture.stamp(1, in: .microseconds(30 * Self.year))

    fixture.receiveGossip(held, age: .known(.seconds(10)))

    #expect(fixture.nextGeneration == held.generation + 1)
  }

  @Test func `a stamp at the members' ceiling blocks writes only until the clock moves`() {
    var fixture = NodeFixture.settled(peers: 1)
    let held = fixture.stamp(1, in: .microseconds(50 * Self.year))
    fixture.receiveGossip(held, age: .unknown)

    var effects = fixture.requestSet(0)
    #expect(effects.results == [.aboveCeiling(held.generation)])

    fixture.advance(by: .microseconds(1))
    effects = fixture.request(Write(.setTimed(0, for: .seconds(1), then: 1)))
    #expect(effects.results == [.aboveCeiling(held.generation + 1)], "the timer's end would not fit")

    effects = fixture.requestSet(0)
    #expect(effects.results == [.done(Stamp(generation: held.generation + 1, value: 0))])
  }
}
