// Checks that no timed write ends before the fastest clock of the cluster has counted its whole duration. The count
// begins when the first process holds the stamp or, with voters, when the disks commit it. Wall clocks play no part.

internal import UnumCore

/// The rule about the earliest end of each timed write, for the whole cluster.
struct EarlyEndRule {
  private struct Start {
    var time: Instant
    var duration: Duration
  }

  /// The start of each timed write, keyed by its end (the stamp that follows when its timer runs out), and then by its
  /// own stamp. Concurrent writes may have the same end.
  private var startsByEnd: [Stamp: [Stamp: Start]] = [:]
  /// The drift of the fastest clock so far, in parts per million.
  private var maximumDrift: Int64 = 0

  mutating func allowDrift(of clock: HostClock) { maximumDrift = max(maximumDrift, clock.drift) }

  /// Records that a process holds this stamp, or that the voters have committed it.
  mutating func recordStart(_ stamp: Stamp, at time: Instant) {
    guard let end = stamp.end, let timer = stamp.timer else { return }
    guard startsByEnd[end]?[stamp] == nil else { return }
    startsByEnd[end, default: [:]][stamp] = Start(time: time, duration: timer.duration)
  }

  /// Checks the ends that a step publishes, without voters. No client writes an end, so we add each end to the
  /// history's allowed stamps when it first appears.
  mutating func check(_ step: Step, _ history: inout WriteHistory, _ findings: inout ViolationCollector) {
    for case .publish(let stamp) in step.effects {
      recordStart(stamp, at: step.time)
      let isNewEnd = startsByEnd[stamp] != nil && !history.wasWritten(stamp)
      guard isNewEnd else { continue }
      check(stamp, at: step.time, &findings)
      history.allow(stamp, at: step.time)
    }
  }

  /// Checks the first appearance of a stamp, if it is an end.
  func check(_ stamp: Stamp, at time: Instant, _ findings: inout ViolationCollector) {
    guard let earliestAllowed = startsByEnd[stamp]?.values.map(earliestEnd).min() else { return }
    guard time + EarlyEndRule.tolerance < earliestAllowed else { return }
    findings.broken(
      .timersAreNeverEarly, "\(stamp.description) ends a timed write \((earliestAllowed - time).formatted) early")
  }

  private func earliestEnd(_ start: Start) -> Instant {
    start.time + start.duration * 1_000_000 / (1_000_000 + maximumDrift)
  }

  /// The tolerance: each reading of a simulated clock is rounded to a microsecond.
  private static let tolerance: Duration = .microseconds(5)
}
