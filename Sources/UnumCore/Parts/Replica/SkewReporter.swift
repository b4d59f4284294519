// Reports that clocks differ by more than we tolerate (see `GenerationCeiling`), with backoff.

struct SkewReporter: Equatable, Sendable {
  private var reportAt: Instant
  private var backoff = SkewReporter.initialBackoff

  init(at now: Instant) { reportAt = now }

  /// Reports that a member's incarnation or generation shows its clock far ahead, or ours far behind: at once, and then
  /// more and more rarely. The backoff starts over after a quiet hour.
  mutating func differs(from member: Address, at claimed: UInt64, _ context: Context, into outbox: inout Outbox) {
    let now = context.time
    guard reportAt <= now else { return }
    if now - reportAt > SkewReporter.longestInterval { backoff.reset() }
    reportAt = now + backoff.wait()
    let name = context.members.index(of: member).map { context.members[$0].name } ?? ""
    // Compare with the wall clock, not the effective clock, or a clock that is far behind would seem less wrong.
    let ahead = claimed - min(claimed, context.now.wall)
    outbox.report(.note(.clocksDiffer(name: name, member, by: .seconds(ahead / 1_000_000))))
  }

  private static let initialBackoff = Backoff(from: .seconds(10), to: longestInterval)
  private static let longestInterval: Duration = .seconds(3600)
}
