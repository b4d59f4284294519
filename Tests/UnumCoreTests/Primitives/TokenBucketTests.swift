// The token bucket, which limits a rate but allows a burst.
//
// A bucket is full at `start`, which is time zero.

import Testing

@testable import UnumCore

struct TokenBucketTests {
  @Test func `a full bucket gives its burst at once and then its rate`() {
    var bucket = TokenBucket(perSecond: 100, burst: 10, at: start)

    for _ in 0..<10 { #expect(bucket.take(at: start) == true) }

    #expect(bucket.take(at: start) == false)
    #expect(bucket.take(at: start + .microseconds(9_999)) == false)
    #expect(bucket.take(at: start + .milliseconds(10)) == true)
    #expect(bucket.take(at: start + .milliseconds(10)) == false)
  }

  @Test func `an idle bucket fills up to its burst and no further`() {
    var bucket = TokenBucket(perSecond: 100, burst: 10, at: start)
    #expect(bucket.take(10, at: start) == true)

    let weeksLater = start + .seconds(1000 * 3600)
    #expect(bucket.take(10, at: weeksLater) == true)
    #expect(bucket.take(at: weeksLater) == false)
  }

  @Test func `asking often loses no fraction of a token`() {
    var bucket = TokenBucket(perSecond: 3, burst: 1, at: start)
    #expect(bucket.take(at: start) == true)

    // Ask every 37 µs. Two tokens arrive within the first second, and the third just after its end.
    let times = stride(from: 1, to: 1_000_000, by: 37).map { Instant(microseconds: $0) }
    let taken = times.count { bucket.take(at: $0) }
    #expect(taken == 2)
    #expect(bucket.take(at: start + .microseconds(1_000_200)) == true)
  }

  @Test func `a request larger than the burst costs the whole burst, instead of failing for ever`() {
    var bucket = TokenBucket(perSecond: 1, burst: 2, at: start)
    #expect(bucket.take(5, at: start) == true)
    #expect(bucket.take(5, at: start + .microseconds(1_999_999)) == false)
    #expect(bucket.take(5, at: start + .seconds(2)) == true)
  }

  @Test func `a bucket predicts to within a microsecond when it will have enough tokens`() {
    for count in 1...4 {
      for elapsed in stride(from: Int64(0), to: 60_000, by: 1_111) {
        var bucket = TokenBucket(perSecond: 70, burst: 4, at: start)
        #expect(bucket.take(4, at: start) == true)

        let now = start + .microseconds(elapsed)
        let predicted = bucket.whenAvailable(count, at: now)
        var copy = bucket
        #expect(predicted >= now)
        #expect(bucket.take(count, at: predicted) == true)

        // The prediction may be one microsecond late, so two microseconds earlier must be too early.
        let justBefore = predicted - .microseconds(2)
        if justBefore >= now { #expect(copy.take(count, at: justBefore) == false) }
      }
    }
  }
}
