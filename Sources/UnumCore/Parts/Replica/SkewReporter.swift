// Reports times that are far from ours, with a rate limit: a member's clock that is ahead by more than we tolerate (see
// `GenerationCeiling`), and a notify whose generation is no time at all.

struct SkewReporter: Sendable {
  private var nextReportAt: Instant
  private var backoff = SkewReporter.initialBackoff
  private var nextNotifyReportAt: Instant

  init(at now: Instant) {
    nextReportAt = now
    nextNotifyReportAt = now
  }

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

  /// Reports a notify that has lost because its sender counts generations. A member that is merely behind may do that.
  mutating func notifyLost(_ stamp: Stamp, from notifier: String, _ context: Context, into outbox: inout Outbox) {
    guard stamp.generation < context.settings.released, nextNotifyReportAt <= context.time else { return }
    guard !(0..<context.members.count).contains(where: { context.members[$0].name == notifier }) else { return }
    nextNotifyReportAt = context.time + SkewReporter.notifyInterval
    outbox.report(.notifyIgnored(stamp))
  }

  /// Often enough for somebody who tries notifies by hand, and too rare for a script to fill the log.
  private static let notifyInterval: Duration = .seconds(60)
  private static let initialBackoff = Backoff(from: .seconds(10), to: maximumInterval)
  private static let maximumInterval: Duration = .seconds(3600)
}
