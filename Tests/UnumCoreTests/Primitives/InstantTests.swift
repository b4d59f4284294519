// Instants and durations in whole microseconds.

import Testing

@testable import UnumCore

struct InstantTests {
  @Test func `durations become whole microseconds, rounded towards zero`() {
    #expect(Duration.milliseconds(400).microseconds == 400_000)
    #expect(Duration.nanoseconds(1_999).microseconds == 1)
    #expect(Duration.nanoseconds(-1_999).microseconds == -1)
    #expect(Duration.seconds(3600).microseconds == 3_600_000_000)
  }

  @Test func `instants and durations add up, and even the distant future does not overflow`() {
    let start = Instant(microseconds: 5)
    #expect((start + .seconds(1)) - start == .seconds(1))
    #expect((start + .seconds(1)) - .seconds(1) == start)
    #expect(start + .seconds(100 * 365 * 86_400) < .distantFuture)
    #expect(Instant.distantFuture < Instant.distantFuture + .seconds(3600))
  }
}
