// Time, which the core gets as an argument with each event. The monotonic clock schedules everything. The wall clock
// may jump, but means something to other machines: it orders writes, and gives a process its first incarnation.

/// A point on the monotonic clock of one process. Its zero means nothing; only differences mean something.
package struct Instant: Comparable, Hashable, Sendable {
  /// Microseconds since the clock's own zero. Microseconds in 64 bits last 292,000 years and keep comparisons cheap.
  package var microseconds: Int64

  package init(microseconds: Int64) { self.microseconds = microseconds }

  /// An instant after every deadline that a node can have: "nothing is due". It is only half of the range, so that
  /// adding a duration to it does not overflow.
  package static let distantFuture = Instant(microseconds: .max / 2)

  package static func < (left: Instant, right: Instant) -> Bool { left.microseconds < right.microseconds }

  package static func + (instant: Instant, duration: Duration) -> Instant {
    Instant(microseconds: instant.microseconds &+ duration.microseconds)
  }

  package static func - (instant: Instant, duration: Duration) -> Instant {
    Instant(microseconds: instant.microseconds &- duration.microseconds)
  }

  package static func - (left: Instant, right: Instant) -> Duration {
    .microseconds(left.microseconds &- right.microseconds)
  }
}

/// The two clocks, read together, once for each event.
package struct Now: Hashable, Sendable {
  /// The monotonic clock; it keeps running while the process is stopped, so that a stall can be detected.
  package var monotonic: Instant
  /// The wall clock: microseconds since 1970, UTC. It may jump either way.
  package var wall: UInt64

  package init(monotonic: Instant, wall: UInt64) {
    self.monotonic = monotonic
    self.wall = wall
  }
}
