// Runs the command of `unum watch --exec` whenever the value changes, one run at a time.
//
// The command runs until a run with the newest value succeeds. Changes are not queued: a slow command would fall ever
// further behind, and act on values that were replaced long ago.

import Logging
import NIOConcurrencyHelpers
import SystemPackage
import Unum

final class ExecRunner: Sendable {
  /// The last run's failure, and when to retry.
  private struct Failure {
    var value: Int64
    var pause: Duration
    var retry: ContinuousClock.Instant
  }

  /// The bounds of the backoff between retries: a transient failure costs 1 s, a lasting one logs two lines a minute.
  private static let pauses = Duration.seconds(1)...Duration.seconds(30)

  private let command: ExternalCommand
  private let timeout: Duration
  private let supervisor: Supervisor
  private let newest = NIOLockedValueBox<Stamp?>(nil)
  /// Whether a run is due even if the value is the same.
  private let isRepeatDue = NIOLockedValueBox(false)
  private let lastProblem = NIOLockedValueBox<String?>(nil)
  /// Signals that a run may be due.
  private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ command: ExternalCommand, timeout: Duration, supervisor: Supervisor) {
    self.command = command
    self.timeout = timeout
    self.supervisor = supervisor
  }

  var name: String { command.name }

  /// How the last finished run has failed; nil if it has succeeded. It stays while the next run is under way.
  var problem: String? { lastProblem.withLockedValue { $0 } }

  func take(_ stamp: Stamp) {
    newest.withLockedValue { $0 = stamp }
    wakeups.continuation.yield()
  }

  /// Runs the command once more, because its last run may have read an old value from the file.
  func repeatRun() {
    isRepeatDue.withLockedValue { $0 = true }
    wakeups.continuation.yield()
  }

  /// Runs the command as often as needed, until the task is cancelled.
  func run(afterSuccess: () async -> Void) async {
    await withDiscardingTaskGroup { timers in
      var previous: Int64?
      var failure: Failure?
      for await _ in wakeups.stream where !Task.isCancelled {
        guard let stamp = newest.withLockedValue({ $0 }) else { continue }
        // A failed run may have done half of its work, so after it even the previous value needs a run.
        let isDue = failure.map { stamp.value != $0.value || .now >= $0.retry } ?? (stamp.value != previous)
        guard isRepeatDue.exchange(false) || isDue else { continue }
        guard let problem = await attempt(stamp, after: previous) else {
          Terminal.printError("\(command.name) succeeded, for the value \(stamp.value)", level: .info)
          lastProblem.withLockedValue { $0 = nil }
          await afterSuccess()
          previous = stamp.value
          failure = nil
          continue
        }
        guard !Task.isCancelled else { break }
        let doubled = failure.flatMap { $0.value == stamp.value ? $0.pause * 2 : nil }
        let pause = min(doubled ?? Self.pauses.lowerBound, Self.pauses.upperBound)
        failure = Failure(value: stamp.value, pause: pause, retry: .now + pause)
        let text = "\(command.name) \(problem), for the value \(stamp.value)"
        lastProblem.withLockedValue { $0 = text }
        Terminal.printError("\(text); trying again within \(pause.inWords)")
        timers.addTask { if (try? await Task.sleep(for: pause)) != nil { self.wakeups.continuation.yield() } }
      }
    }
  }

  /// Runs the command once, and returns what went wrong, if anything.
  private func attempt(_ stamp: Stamp, after previous: Int64?) async -> String? {
    let variables = [
      "UNUM_VALUE": "\(stamp.value)", "UNUM_GENERATION": "\(stamp.generation)",
      "UNUM_PREVIOUS": previous.map { "\($0)" } ?? "",
    ]
    do {
      return switch try await supervisor.run(command, adding: variables, timeout: timeout) {
      case (_, isLate: true): "took longer than \(timeout.inWords) (--timeout)"
      case (.exited(0), _): nil
      case (.exited(let status), _): "failed with status \(status)"
      case (.signaled(let number), _): "was ended by signal \(number)"
      }
    } catch {
      let (cause, remedy) = command.explanation(of: error)
      return "cannot be started (\(cause); \(remedy))"
    }
  }
}
