// Rate-limits the log, because a client can raise the generation thousands of times a second, and a member can come and
// go as fast as it likes. Each kind of line has its own token bucket, so that a flood of new values cannot hide a lost
// write. The log says every few seconds how many lines were dropped.

import Logging
import UnumCore

struct LogRateLimiter: Sendable {
  /// How many lines of a kind may come at once. That is enough for a person's manual writes, and for all the members
  /// that a small cluster loses in a partition. After that, each kind gets one line a second.
  static let burst = 32

  /// Arrays rather than dictionaries: every write does a look-up here, and searching a few kinds is quicker than
  /// hashing.
  private var buckets: [(kind: String, bucket: TokenBucket)] = []
  private var dropped: [(kind: String, level: Logger.Level, count: UInt64)] = []

  /// Takes a token for a line of this kind; returns false if there is none.
  mutating func takeToken(for kind: String, at now: Instant) -> Bool {
    if let index = buckets.firstIndex(where: { $0.kind == kind }) { return buckets[index].bucket.take(at: now) }
    buckets.append((kind, TokenBucket(perSecond: 1, burst: Self.burst, at: now)))
    return buckets[buckets.count - 1].bucket.take(at: now)
  }

  mutating func countDropped(_ kind: String, level: Logger.Level) {
    let index = dropped.firstIndex { $0.kind == kind && $0.level == level }
    if let index { dropped[index].count += 1 } else { dropped.append((kind, level, 1)) }
  }

  /// Whether a line of this kind may be logged now. If not, the line is counted as dropped.
  mutating func admit(_ kind: String, level: Logger.Level, at now: Instant) -> Bool {
    if takeToken(for: kind, at: now) { return true }
    countDropped(kind, level: level)
    return false
  }

  /// Returns how many lines of each level and kind were dropped since the last call.
  mutating func takeDropped() -> [Logger.Level: [String: UInt64]] {
    var counts: [Logger.Level: [String: UInt64]] = [:]
    for (kind, level, count) in dropped { counts[level, default: [:]][kind] = count }
    dropped = []
    return counts
  }
}
