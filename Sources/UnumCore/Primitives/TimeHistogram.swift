// How long something took, counted in fixed ranges, so that people can ask for percentiles over many nodes and any
// time.
//
// All durations have the same ranges, from a tenth of a millisecond to ten seconds in steps of 1, 2.5 and 5: a round
// trip in a rack and a slow disk both fall into the middle of them. Unlike percentiles, counts can be added up across
// nodes.

/// Durations, counted by range.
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
