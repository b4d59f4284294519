// Reports that clocks differ by more than we tolerate (see `GenerationCeiling`), with backoff.

struct SkewReporter: Sendable {
  private var nextReportAt: Instant
  private var backoff = SkewReporter.initialBackoff

  init(at now: Instant) { nextReportAt = now }

  /// Reports that a member's clock is far ahead of ours; either clock may be the wrong one. Repeated reports become
  /// rarer, and the backoff starts over after a quiet hour.
  /// - Parameter claimedTime: the member's incarnation or generation, read as microseconds since 1970.
  mutating func skewDetected(with member: Address, claimedTime: UInt64, _ context: Context, into outbox: inout Outbox) {
    let now = context.time
    guard nextReportAt <= now else { return }
    if now - nextReportAt > SkewReporter.maximumInterval { backoff.reset() }
    nextReportAt = now + backoff.nextDelay()
    let name = context.members[member]?.name ?? ""
    // Compare with the wall clock, because `GenerationCeiling.effectiveClock` would hide how far behind we are.
    let microsecondsAhead = claimedTime - min(claimedTime, context.now.wall)
    outbox.report(.note(.clocksDiffer(name: name, member, by: .seconds(microsecondsAhead / 1_000_000))))
  }

  private static let initialBackoff = Backoff(from: .seconds(10), to: maximumInterval)
  private static let maximumInterval: Duration = .seconds(3600)
}
