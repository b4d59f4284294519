// Checks that no timed write ends before the fastest clock of the cluster has counted its whole duration. The count
// begins when the first process holds the stamp or, with voters, when the disks commit it.
//
// Wall clocks play a part only once some process has held the stamp without knowing its age. Then it may also end when
// its duration has passed since its generation, or at any time if a clock has been wrong.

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

  private var wereClocksRight = true
  /// The timed stamps that a process has held without knowing their age.
  private var ageless: Set<Stamp> = []

  mutating func allowDrift(of clock: HostClock) { maximumDrift = max(maximumDrift, clock.drift) }

  mutating func clockChanged(to clock: HostClock) { wereClocksRight = wereClocksRight && clock.isRight }

  /// Records that a process holds this stamp, or that the voters have committed it.
  mutating func recordStart(_ stamp: Stamp, at time: Instant) {
    guard let end = stamp.end, let timer = stamp.timer else { return }
    guard startsByEnd[end]?[stamp] == nil else { return }
    startsByEnd[end, default: [:]][stamp] = Start(time: time, duration: timer.duration)
  }

  /// Checks the ends that a step publishes, without voters. No client writes an end, so we add each end to the
  /// history's allowed stamps when it first appears.
  mutating func check(_ step: Step, knowsAge: Bool, _ history: inout WriteHistory, _ findings: inout ViolationCollector)
  {
    if !knowsAge, step.previouslyShown.timer != nil { ageless.insert(step.previouslyShown) }
    for case .publish(let stamp) in step.effects {
      recordStart(stamp, at: step.time)
      if !knowsAge, stamp.timer != nil { ageless.insert(stamp) }
      let isNewEnd = startsByEnd[stamp] != nil && !history.wasWritten(stamp)
      guard isNewEnd else { continue }
      if !mayEndByClock(in: stamp, wall: step.wall) { check(stamp, at: step.time, &findings) }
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

  private func mayEndByClock(in end: Stamp, wall: UInt64) -> Bool {
    startsByEnd[end, default: [:]].contains { stamp, start in
      guard ageless.contains(stamp) else { return false }
      let isDue = wall >= stamp.generation + UInt64((start.duration - EarlyEndRule.tolerance).microseconds)
      return isDue || !wereClocksRight
    }
  }

  private func earliestEnd(_ start: Start) -> Instant {
    start.time + start.duration * 1_000_000 / (1_000_000 + maximumDrift)
  }

  /// The tolerance: each reading of a simulated clock is rounded to a microsecond.
  private static let tolerance: Duration = .microseconds(5)
}
