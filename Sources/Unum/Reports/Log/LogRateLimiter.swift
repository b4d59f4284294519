// Rate-limits the log, because a client can raise the generation thousands of times a second, and a member can come and
// go as fast as it likes. Each kind of line has its own token bucket, so that a flood of new values cannot hide a lost
// write. The next line that gets through says how many were dropped.

import UnumCore

struct LogRateLimiter: Sendable {
  /// How many lines of a kind may come at once: more values than a person writes by hand, and every member that a small
  /// cluster loses when a partition begins. After that, each kind gets one line a second.
  static let burst = 32

  private var kinds: [String: (bucket: TokenBucket, dropped: UInt64)] = [:]

  /// Takes a token for a line of this kind.
  /// - Returns: how many lines of the kind were dropped before it; nil if this one is to be dropped too.
  mutating func admit(_ kind: String, at now: Instant) -> UInt64? {
    func admit(_ limit: inout (bucket: TokenBucket, dropped: UInt64)) -> UInt64? {
      let isAdmitted = limit.bucket.take(at: now)
      defer { limit.dropped = isAdmitted ? 0 : limit.dropped + 1 }
      return isAdmitted ? limit.dropped : nil
    }
    return admit(&kinds[kind, default: (TokenBucket(perSecond: 1, burst: Self.burst, at: now), 0)])
  }
}
