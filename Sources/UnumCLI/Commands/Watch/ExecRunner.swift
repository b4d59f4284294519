// Runs the command of `unum watch --exec` whenever the value changes, one run at a time.
//
// The command is repeated until a run with the newest value succeeds. Changes are not queued: a slow command would fall
// ever further behind, and act on values that were replaced long ago.

import Logging
import NIOConcurrencyHelpers
import SystemPackage
import Unum

final class ExecRunner: Sendable {
  /// The last run's failure, and when to retry.
  private struct Failure {
    var value: Int64
    var pause: Duration
    var retryAt: ContinuousClock.Instant
  }

  /// The bounds of the backoff between retries: a transient failure costs 1 s, a lasting one logs two lines a minute.
  private static let pauses = Duration.seconds(1)...Duration.seconds(30)

  private let command: ExternalCommand
  private let timeout: Duration
  private let supervisor: Supervisor
  private let newest = NIOLockedValueBox<Stamp?>(nil)
  /// Whether the command must run again even if the value is the same.
  private let isRepeatRequested = NIOLockedValueBox(false)
  private let lastProblem = NIOLockedValueBox<String?>(nil)
  /// Signals that a run may be needed.
  private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ command: ExternalCommand, timeout: Duration, supervisor: Supervisor) {
    self.command = command
    self.timeout = timeout
    self.supervisor = supervisor
  }

  var name: String { command.name }

  /// How the last finished run has failed; nil if it has succeeded. The text is kept while the next run is under way.
  var problem: String? { lastProblem.withLockedValue { $0 } }

  func stampReceived(_ stamp: Stamp) {
    newest.withLockedValue { $0 = stamp }
    wakeups.continuation.yield()
  }

  /// Runs the command once more, because its last run may have read an old value from the `--file`.
  func repeatRun() {
    isRepeatRequested.withLockedValue { $0 = true }
    wakeups.continuation.yield()
  }

  /// Runs the command as often as needed, until the task is cancelled.
  func run(afterSuccess: () async -> Void) async {
    await withDiscardingTaskGroup { timers in
      var lastAppliedValue: Int64?
      var failure: Failure?
      for await _ in wakeups.stream where !Task.isCancelled {
        guard let stamp = newest.withLockedValue({ $0 }) else { continue }
        let mustRepeat = isRepeatRequested.exchange(false)
        guard mustRepeat || Self.needsRun(for: stamp.value, previous: lastAppliedValue, failure: failure) else {
          continue
        }
        if let problem = await attempt(stamp, after: lastAppliedValue) {
          guard !Task.isCancelled else { break }
          let pause = Self.retryPause(for: stamp.value, after: failure)
          failure = Failure(value: stamp.value, pause: pause, retryAt: .now + pause)
          let text = "\(command.name) \(problem), for the value \(stamp.value)"
          lastProblem.withLockedValue { $0 = text }
          Terminal.printError("\(text); trying again within \(pause.formatted)")
          timers.addTask {
            guard await Task.sleepUnlessCancelled(for: pause) else { return }
            self.wakeups.continuation.yield()
          }
        } else {
          Terminal.printError("\(command.name) succeeded, for the value \(stamp.value)", level: .info)
          lastProblem.withLockedValue { $0 = nil }
          await afterSuccess()
          lastAppliedValue = stamp.value
          failure = nil
        }
      }
    }
  }

  /// Whether the command must run for this value now. `previous` is the value of the last run that succeeded.
  private static func needsRun(for value: Int64, previous: Int64?, failure: Failure?) -> Bool {
    guard let failure else { return value != previous }
    // A failed run may have done half of its work, so after it even the previous value needs a run.
    return value != failure.value || .now >= failure.retryAt
  }

  /// The time until the next try. It doubles while the same value keeps failing.
  private static func retryPause(for value: Int64, after lastFailure: Failure?) -> Duration {
    guard let lastFailure, lastFailure.value == value else { return pauses.lowerBound }
    return min(lastFailure.pause * 2, pauses.upperBound)
  }

  /// Runs the command once, and returns what went wrong, if anything.
  private func attempt(_ stamp: Stamp, after previous: Int64?) async -> String? {
    let variables = [
      "UNUM_VALUE": "\(stamp.value)", "UNUM_GENERATION": "\(stamp.generation)",
      "UNUM_PREVIOUS": previous?.description ?? "",
    ]
    do {
      let result = try await supervisor.run(command, adding: variables, timeout: timeout)
      if result.hasTimedOut { return "took longer than \(timeout.formatted) (--timeout)" }
      return switch result.termination {
      case .exited(0): nil
      case .exited(let status): "failed with status \(status)"
      case .signaled(let number): "was ended by signal \(number)"
      }
    } catch {
      let (cause, remedy) = command.explanation(of: error)
      return "cannot be started (\(cause); \(remedy))"
    }
  }
}
