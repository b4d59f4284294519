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

  private struct Run {
    /// What the watch has applied if the run succeeds.
    let wholeStamp: Stamp?
  }

  /// The bounds of the backoff between retries: a transient failure costs 1 s, a lasting one logs two lines a minute.
  private static let pauses = Duration.seconds(1)...Duration.seconds(30)
  /// A repair of the file causes no run if this many others came within `repairWindow`. Without a limit, a service that
  /// takes the file would cause runs for ever. With a lower one, a clean-up in two steps would go without its last run.
  private static let maximumRepairs = 2
  /// A service that is slower than this to take the file causes a run each time.
  private static let repairWindow: Duration = .seconds(60)

  /// The value of the last run that succeeded.
  private(set) var appliedValue: Int64?
  /// The whole stamp with which the last successful run began, or a later one that needs no run.
  private(set) var appliedStamp: Stamp?
  private let hasFile: Bool
  private var newest: Stamp?
  private var newestWholeStamp: Stamp?
  private var currentRun: Run?
  private var failure: Failure?
  /// When the file was last repaired.
  private var repairTimes: [ContinuousClock.Instant] = []
  /// Whether a repair has gone without its run. The next write makes up for that, even if it repeats the value.
  private var isRunOwed = false
  /// Whether the `--file` has changed since the last run began. That run may have read it at any moment, so another
  /// is due even if the value has changed back.
  private var hasFileChanged = false

  init(hasFile: Bool) {
    self.hasFile = hasFile
  }

  /// - Parameters:
  ///   - stamp: what the command gets. With `--bit`, that is only a part of the cluster's stamp.
  ///   - wholeStamp: the cluster's stamp; nil while the `--file` lacks the value, because no run can then apply it.
  mutating func stampReceived(_ stamp: Stamp, standingFor wholeStamp: Stamp?) {
    if hasFile, stamp.value != newest?.value { hasFileChanged = true }
    if isRunOwed, stamp != newest { hasFileChanged = true }
    newest = stamp
    newestWholeStamp = wholeStamp
    applyNewestIfNoRunIsNeeded()
  }

  /// The file has the value again, after a write had failed.
  mutating func fileRecovered() {
    hasFileChanged = true
  }

  /// The file has the value again, after somebody had removed or changed it. They may also have removed what the
  /// command has made. Returns whether that makes a run due.
  mutating func fileRepaired(at now: ContinuousClock.Instant) -> Bool {
    let recentRepairs = repairTimes.filter { now - $0 < Self.repairWindow }
    repairTimes = (recentRepairs + [now]).suffix(Self.maximumRepairs)
    isRunOwed = recentRepairs.count >= Self.maximumRepairs
    if !isRunOwed { hasFileChanged = true }
    return !isRunOwed
  }

  /// Returns the stamp to run the command with; nil if no run is due. Call it only between runs.
  mutating func beginRunIfDue(at now: ContinuousClock.Instant) -> Stamp? {
    guard let newest, isRunDue(for: newest.value, at: now) else { return nil }
    hasFileChanged = false
    isRunOwed = false
    currentRun = Run(wholeStamp: newestWholeStamp)
    return newest
  }

  mutating func runSucceeded(for value: Int64) {
    appliedValue = value
    failure = nil
    if let stamp = currentRun.take()?.wholeStamp { appliedStamp = stamp }
    applyNewestIfNoRunIsNeeded()
  }

  /// Returns the time until the next try. It doubles while the same value keeps failing.
  mutating func runFailed(for value: Int64, at now: ContinuousClock.Instant) -> Duration {
    currentRun = nil
    var pause = Self.pauses.lowerBound
    if let failure, failure.value == value { pause = min(failure.pause * 2, Self.pauses.upperBound) }
    failure = Failure(value: value, pause: pause, retryAt: now + pause)
    return pause
  }

  private mutating func applyNewestIfNoRunIsNeeded() {
    let isSettled = currentRun == nil && failure == nil && !hasFileChanged
    guard isSettled, newest?.value == appliedValue, let newestWholeStamp else { return }
    appliedStamp = newestWholeStamp
  }

  private func isRunDue(for value: Int64, at now: ContinuousClock.Instant) -> Bool {
    if hasFileChanged { return true }
    guard let failure else { return value != appliedValue }
    // A failed run may have done half of its work, so after it even the applied value needs a run.
    return value != failure.value || now >= failure.retryAt
  }
}
