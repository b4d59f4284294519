// The highest generation that a node accepts, which follows the clock.
//
// The ceiling is the clock in microseconds since 1970, plus a margin: a day for unverified peers, and two years and two
// days for members. A clock before the program's release date counts as that date.

import Testing

@testable import UnumCore

struct GenerationCeilingTests {
  private static let released: UInt64 = 1_795_219_200_000_000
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

  @Test func `an unverified peer's highest stamp leaves room for writes, even on a clock two years behind`() {
    let twoYearsAndADay = Duration.seconds(731 * 86_400)
    for wall in Self.wallClocks {
      let room = ceiling(wall).forMembers - ceiling(wall).forUnverifiedPeers
      #expect(room == UInt64(twoYearsAndADay.microseconds))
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
}
