// A rate with a burst.

import Testing

@testable import UnumCore

struct TokenBucketTests {
  private func at(_ microseconds: Int64) -> Instant { Instant(microseconds: microseconds) }

  @Test func `a full bucket gives its burst at once and then its rate`() {
    var bucket = TokenBucket(perSecond: 100, burst: 10, at: at(0))
    for _ in 0..<10 { #expect(bucket.take(at: at(0)) == true) }
    #expect(bucket.take(at: at(0)) == false)
    #expect(bucket.take(at: at(9_999)) == false)
    #expect(bucket.take(at: at(10_000)) == true)
    #expect(bucket.take(at: at(10_000)) == false)
  }

  @Test func `an idle bucket fills up to its burst and no further`() {
    var bucket = TokenBucket(perSecond: 100, burst: 10, at: at(0))
    #expect(bucket.take(10, at: at(0)) == true)
    #expect(bucket.take(10, at: at(3_600_000_000_000)) == true)
    #expect(bucket.take(at: at(3_600_000_000_000)) == false)
  }

  @Test func `asking often loses no fraction of a token`() {
    var bucket = TokenBucket(perSecond: 3, burst: 1, at: at(0))
    #expect(bucket.take(at: at(0)) == true)
    // The dumb twin: three in any second.
    let taken = stride(from: 1, to: 1_000_000, by: 37).count { bucket.take(at: at($0)) }
    #expect(taken == 2)
    #expect(bucket.take(at: at(1_000_200)) == true)
  }

  @Test func `a request larger than the burst costs the whole burst, instead of failing for ever`() {
    var bucket = TokenBucket(perSecond: 1, burst: 2, at: at(0))
    #expect(bucket.take(5, at: at(0)) == true)
    #expect(bucket.take(5, at: at(1_999_999)) == false)
    #expect(bucket.take(5, at: at(2_000_000)) == true)
  }

  @Test func `a bucket says when there will be enough, neither too early nor a microsecond late`() {
    for count in 1...4 {
      for elapsed in stride(from: Int64(0), to: 60_000, by: 1_111) {
        var bucket = TokenBucket(perSecond: 70, burst: 4, at: at(0))
        #expect(bucket.take(4, at: at(0)) == true)
        let ready = bucket.whenAvailable(count, at: at(elapsed))
        #expect(ready >= at(elapsed))
        var early = bucket
        #expect(bucket.take(count, at: ready) == true)
        if ready - .microseconds(2) >= at(elapsed) { #expect(early.take(count, at: ready - .microseconds(2)) == false) }
      }
    }
  }
}
