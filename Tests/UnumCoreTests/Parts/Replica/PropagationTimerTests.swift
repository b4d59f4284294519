// How long a write takes until a majority is known to hold it.

import Testing

@testable import UnumCore

struct PropagationTimerTests {
  private static let before = Stamp(generation: 6, value: 60)
  private static let write = Stamp(generation: 7, value: 70)

  /// Passes on the stamp that a member showed, in a cluster of five.
  private static func hear(
    _ spread: inout PropagationTimer, _ stamp: Stamp = write, before: Stamp? = before, after time: Duration
  ) -> Duration? {
    spread.heard(stamp, before: before, of: 5, at: Instant(microseconds: 0) + time)
  }

  @Test func `the spread time ends when three of five hold the write, and repeats do not count`() {
    var spread = PropagationTimer()
    #expect(Self.hear(&spread, after: .milliseconds(1)) == nil)
    spread.wrote(Self.write, at: Instant(microseconds: 0))
    #expect(Self.hear(&spread, Self.before, after: .milliseconds(1)) == nil)
    #expect(Self.hear(&spread, after: .milliseconds(2)) == nil)
    #expect(Self.hear(&spread, before: Self.write, after: .milliseconds(3)) == nil)
    #expect(Self.hear(&spread, before: nil, after: .milliseconds(4)) == .milliseconds(4))
    #expect(Self.hear(&spread, after: .milliseconds(5)) == nil)
  }

  @Test(arguments: [(9_999, 10_001), (10_000, 1)])
  func `a write is followed for ten seconds, and then the next one`(second: Int, took: Int) {
    var spread = PropagationTimer()
    spread.wrote(Self.write, at: Instant(microseconds: 0))
    spread.wrote(Stamp(generation: 8, value: 80), at: Instant(microseconds: 0) + .milliseconds(second))
    let newest = Stamp(generation: 9, value: 90)
    #expect(Self.hear(&spread, newest, after: .milliseconds(10_001)) == nil)
    #expect(Self.hear(&spread, newest, after: .milliseconds(10_001)) == .milliseconds(took))
  }

  @Test func `a node follows its own writes`() {
    var harness = Harness()
    harness.start("a")
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(5))
    harness.set("a", 5)
    harness.run(.seconds(1))
    #expect(harness["a"].outbox.counters.spreads.count == 1 && harness["b"].outbox.counters.spreads.count == 0)
  }
}
