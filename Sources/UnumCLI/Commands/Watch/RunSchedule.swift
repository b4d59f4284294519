// Decides when the command of `unum watch --exec` must run. It reads no clock, so tests can try any order of events.
//
// The command is repeated until a run with the newest value succeeds. Changes are not queued: a slow command would fall
// ever further behind, and act on values that were replaced long ago.

import Unum

struct RunSchedule {
  /// The last run's failure, and when to retry.
  private struct Failure {
    var value: Int64
    var pause: Duration
    var retryAt: ContinuousClock.Instant
  }

  /// The bounds of the backoff between retries: a transient failure costs 1 s, a lasting one logs two lines a minute.
  private static let pauses = Duration.seconds(1)...Duration.seconds(30)

  /// The value of the last run that succeeded.
  private(set) var appliedValue: Int64?
  private let hasFile: Bool
  private var newest: Stamp?
  private var failure: Failure?
  /// Whether the `--file` has changed since the last run began. That run may have read it at any moment, so another
  /// is due even if the value has changed back.
  private var hasFileChanged = false

  init(hasFile: Bool) {
    self.hasFile = hasFile
  }

  mutating func stampReceived(_ stamp: Stamp) {
    if hasFile, stamp.value != newest?.value { hasFileChanged = true }
    newest = stamp
  }

  /// The file has the value again, after a write had failed.
  mutating func fileRecovered() {
    hasFileChanged = true
  }

  /// Returns the stamp to run the command with; nil if no run is due. Call it only between runs.
  mutating func beginRunIfDue(at now: ContinuousClock.Instant) -> Stamp? {
    guard let newest, isRunDue(for: newest.value, at: now) else { return nil }
    hasFileChanged = false
    return newest
  }

  mutating func runSucceeded(for value: Int64) {
    appliedValue = value
    failure = nil
  }

  /// Returns the time until the next try. It doubles while the same value keeps failing.
  mutating func runFailed(for value: Int64, at now: ContinuousClock.Instant) -> Duration {
    var pause = Self.pauses.lowerBound
    if let failure, failure.value == value { pause = min(failure.pause * 2, Self.pauses.upperBound) }
    failure = Failure(value: value, pause: pause, retryAt: now + pause)
    return pause
  }

  private func isRunDue(for value: Int64, at now: ContinuousClock.Instant) -> Bool {
    if hasFileChanged { return true }
    guard let failure else { return value != appliedValue }
    // A failed run may have done half of its work, so after it even the applied value needs a run.
    return value != failure.value || now >= failure.retryAt
  }
}
