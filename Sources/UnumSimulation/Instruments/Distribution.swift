/// Measured values, in seconds unless stated otherwise.
package struct Distribution: Sendable, CustomStringConvertible {
  /// The values, in the order in which they were added.
  package private(set) var values: [Double] = []

  package init() {}

  package var count: Int { values.count }

  package mutating func add(_ value: Double) { values.append(value) }

  package mutating func add(_ other: Distribution) { values += other.values }

  /// The smallest value that this share of all values does not exceed; 0 if there are none.
  package func percentile(_ percent: Double) -> Double {
    guard !values.isEmpty else { return 0 }
    let rank = Int((percent / 100 * Double(values.count)).rounded(.up))
    let clampedRank = min(max(rank, 1), values.count)
    return values.sorted()[clampedRank - 1]
  }

  package var median: Double { percentile(50) }
  package var maximum: Double { values.max() ?? 0 }
  package var mean: Double {
    guard !values.isEmpty else { return 0 }
    return values.reduce(0, +) / Double(values.count)
  }

  /// A summary such as `median 1.29, 99 % 1.93, most 2.04 (n = 200)`.
  package var description: String {
    "median \(Distribution.formatted(median)), 99 % \(Distribution.formatted(percentile(99))), "
      + "most \(Distribution.formatted(maximum)) (n = \(count))"
  }

  /// Rounds to three decimals, or to five below 0.1. No exponent.
  package static func formatted(_ value: Double) -> String {
    let scale = abs(value) < 0.1 ? 100_000.0 : 1000
    return String((value * scale).rounded() / scale)
  }
}
