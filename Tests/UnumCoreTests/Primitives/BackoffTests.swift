// Waits that double, up to a bound.

import Testing

@testable import UnumCore

struct BackoffTests {
  @Test func `waits double up to the limit, and start over after a reset`() {
    var backoff = Backoff(from: .seconds(5), to: .seconds(18))
    let delays = (0..<4).map { _ in backoff.nextDelay() }
    #expect(delays == [.seconds(5), .seconds(10), .seconds(18), .seconds(18)])

    backoff.reset()
    let delaysAfterReset = (0..<2).map { _ in backoff.nextDelay() }
    #expect(delaysAfterReset == [.seconds(5), .seconds(10)])
  }
}
