// Durations, counted in fixed buckets from 0.1 ms to 10 s, which covers a round trip in a rack and a slow disk. Unlike
// percentiles, counts can be added up across nodes and over time.

package struct TimeHistogram: Equatable, Sendable {
  /// The upper bounds of the buckets, in microseconds. Anything longer than the last one falls into one more bucket.
  package static let bounds: [Int64] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000,
  ]

  /// How many durations fell into each bucket. Empty until the first is added.
  package private(set) var counts: [UInt64] = []
  package private(set) var sum = Duration.zero

  package init() {}

  package var count: UInt64 { counts.reduce(0, +) }

  package mutating func add(_ duration: Duration) {
    if counts.isEmpty { counts = [UInt64](repeating: 0, count: TimeHistogram.bounds.count + 1) }
    let time = duration.microseconds
    var bucket = 0
    while bucket < TimeHistogram.bounds.count, TimeHistogram.bounds[bucket] < time { bucket += 1 }
    counts[bucket] += 1
    sum += duration
  }
}
