// How long a waiter for the lock backs off.

import Testing

@testable import UnumCLI

struct ContentionBackoffTests {
  /// The delays in milliseconds after lost races that took so long. The chance to miss one is below 1e-26.
  private func delays(afterLosses times: [Int]) -> Set<Int> {
    var backoff = ContentionBackoff()
    for time in times { backoff.recordLoss(after: .milliseconds(time)) }
    return Set((0..<1000).map { _ in Int((backoff.delay() / .milliseconds(1)).rounded()) })
  }

  @Test func `a waiter that may be alone does not back off`() {
    #expect(delays(afterLosses: []) == [0])
    #expect(delays(afterLosses: [5]) == [0])
  }

  @Test func `the window grows, in slots of the quickest loss, and always includes no delay`() {
    #expect(delays(afterLosses: [2, 9]) == [0, 2, 4, 6])
    #expect(delays(afterLosses: [9, 1, 9]) == Set(0..<16))
  }

  @Test func `many slow losses cost less than half a second`() {
    #expect(delays(afterLosses: Array(repeating: 60_000, count: 100)).max() == 450)
  }
}
