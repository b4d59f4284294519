// Waits that double, up to a bound.

import Testing

@testable import UnumCore

struct BackoffTests {
  @Test func `waits double up to the limit, and start over after a reset`() {
    var backoff = Backoff(from: .seconds(5), to: .seconds(18))
    #expect((0..<4).map { _ in backoff.nextDelay() } == [5, 10, 18, 18].map { Duration.seconds($0) })
    backoff.reset()
    #expect((0..<2).map { _ in backoff.nextDelay() } == [5, 10].map { Duration.seconds($0) })
  }
}
