// Which range a duration is counted in.

import Testing

@testable import UnumCore

struct TimeHistogramTests {
  @Test func `a duration is counted in the range that it falls into`() {
    var histogram = TimeHistogram()
    histogram.add(.zero)
    histogram.add(.seconds(3600))

    #expect(histogram.counts.first == 1)
    #expect(histogram.counts.last == 1)
    #expect(histogram.count == 2)
  }

  /// Prometheus computes wrong quantiles from bounds that do not rise.
  @Test func `each bound falls into its own bucket`() {
    var histogram = TimeHistogram()

    for bound in TimeHistogram.bounds { histogram.add(.microseconds(bound)) }

    #expect(histogram.counts.count == TimeHistogram.bounds.count + 1)
    #expect(histogram.counts.dropLast().allSatisfy { $0 == 1 })
    #expect(histogram.counts.last == 0, "the last bucket is for durations above all bounds")
  }
}
