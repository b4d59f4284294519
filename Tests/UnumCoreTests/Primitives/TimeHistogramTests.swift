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
}
