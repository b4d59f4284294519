// How long a waiter for the lock backs off.
//
// A delay is a random number of slots: 0 to 3 after two lost races, and 0 to 15 after more. A slot lasts as long as the
// shortest lost race, but 30 ms at most.

import Testing

@testable import UnumCLI

struct ContentionBackoffTests {
  /// All delays that the backoff may choose after lost races of these durations. Both are in milliseconds.
  private func delays(afterLosses durations: [Int]) -> Set<Int> {
    var backoff = ContentionBackoff()
    for duration in durations { backoff.recordLoss(after: .milliseconds(duration)) }
    // The chance that so many samples miss a possible delay is below 1e-26.
    let samples = (0..<1000).map { _ in backoff.delay() / .milliseconds(1) }
    return Set(samples.map { Int($0.rounded()) })
  }

  @Test func `a waiter does not back off before its second lost race`() {
    #expect(delays(afterLosses: []) == [0])
    #expect(delays(afterLosses: [5]) == [0])
  }

  @Test func `delays are multiples of the shortest lost race, and their range grows with each loss`() {
    #expect(delays(afterLosses: [2, 9]) == [0, 2, 4, 6])
    #expect(delays(afterLosses: [9, 1, 9]) == Set(0..<16))
  }

  @Test func `many slow losses cost less than half a second`() {
    #expect(delays(afterLosses: Array(repeating: 60_000, count: 100)).max() == 450, "15 slots of 30 ms")
  }
}
