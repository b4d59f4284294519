// Durations, counted in fixed ranges from 0.1 ms to 10 s, which covers a round trip in a rack and a slow disk. Unlike
// percentiles, counts can be added up across nodes and over time.

package struct TimeHistogram: Equatable, Sendable {
  /// The upper ends of the ranges, in microseconds. Anything longer than the last one falls into one more range.
  package static let bounds: [Int64] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000,
    10_000_000,
  ]

  /// How many durations fell into each range. Empty until the first is added.
  package private(set) var counts: [UInt64] = []
  package private(set) var sum = Duration.zero

  package init() {}

  package var count: UInt64 { counts.reduce(0, +) }

  package mutating func add(_ duration: Duration) {
    if counts.isEmpty { counts = [UInt64](repeating: 0, count: TimeHistogram.bounds.count + 1) }
    let time = duration.microseconds
    var range = 0
    while range < TimeHistogram.bounds.count, TimeHistogram.bounds[range] < time { range += 1 }
    counts[range] += 1
    sum += duration
  }
}
