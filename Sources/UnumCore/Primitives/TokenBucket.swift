// A rate limit: a number per second in the long run, and a burst after a quiet time.

/// A token bucket, which starts full.
package struct TokenBucket: Sendable {
  /// `capacity` and `level` count millionths of a token, so that filling by whole microseconds loses nothing.
  private static let unitsPerToken: Int64 = 1_000_000
  /// One hour. The cap keeps the product of time and rate from overflowing.
  private static let maximumRefillMicroseconds: Int64 = 3_600_000_000

  private let perSecond: Int
  private let capacity: Int64
  private var level: Int64
  private var lastRefill: Instant

  package init(perSecond: Int, burst: Int, at now: Instant) {
    self.perSecond = perSecond
    capacity = Int64(burst) * TokenBucket.unitsPerToken
    level = capacity
    lastRefill = now
  }

  /// Takes tokens if there are enough and at least `reserve` remain.
  package mutating func take(_ count: Int = 1, leaving reserve: Int = 0, at now: Instant) -> Bool {
    fill(at: now)
    guard level >= units(for: count + reserve) else { return false }
    level -= units(for: count)
    return true
  }

  mutating func giveBack(at now: Instant) {
    fill(at: now)
    level = min(capacity, level + TokenBucket.unitsPerToken)
  }

  /// When there will be enough tokens.
  func whenAvailable(_ count: Int, at now: Instant) -> Instant {
    // Tokens per second equal units per microsecond.
    let refill = (now - lastRefill).microseconds * Int64(perSecond)
    let missing = units(for: count) - level - refill
    guard missing > 0 else { return now }
    // The division rounds down, so wait one more microsecond.
    return now + .microseconds(missing / Int64(perSecond) + 1)
  }

  /// The cost of this many tokens. It is capped, so that a full bucket satisfies any request.
  private func units(for count: Int) -> Int64 { min(Int64(count) * TokenBucket.unitsPerToken, capacity) }

  private mutating func fill(at now: Instant) {
    let elapsed = min((now - lastRefill).microseconds, TokenBucket.maximumRefillMicroseconds)
    level = min(capacity, level + elapsed * Int64(perSecond))
    lastRefill = now
  }
}
