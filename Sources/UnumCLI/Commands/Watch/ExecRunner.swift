// Runs the command of `unum watch --exec`, one run at a time, and reports each result. `RunSchedule` decides when.

import Logging
import NIOConcurrencyHelpers
import SystemPackage
import Unum

final class ExecRunner: Sendable {
  private let command: ExternalCommand
  private let timeout: Duration
  private let supervisor: Supervisor
  private let schedule: NIOLockedValueBox<RunSchedule>
  private let lastProblem = NIOLockedValueBox<String?>(nil)
  /// When the run that is under way exceeds its timeout; nil between runs.
  private let runDeadline = NIOLockedValueBox<ContinuousClock.Instant?>(nil)
  /// Signals that a run may be needed.
  private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ command: ExternalCommand, timeout: Duration, hasFile: Bool, supervisor: Supervisor) {
    self.command = command
    self.timeout = timeout
    self.supervisor = supervisor
    schedule = NIOLockedValueBox(RunSchedule(hasFile: hasFile))
  }

  var name: String { command.name }

  /// How the last finished run has failed; nil if it has succeeded. The text is kept while the next run is under way.
  /// An overdue run counts as failed at once, because it may never end, for example on a hung file system.
  var problem: String? {
    if let deadline = runDeadline.withLockedValue({ $0 }), .now > deadline {
      return "\(command.name) is still running after \(timeout.formatted) (--timeout)"
    }
    return lastProblem.withLockedValue { $0 }
  }

  /// See `RunSchedule.appliedStamp`.
  var appliedStamp: Stamp? { schedule.withLockedValue { $0.appliedStamp } }

  func stampReceived(_ stamp: Stamp, standingFor wholeStamp: Stamp?) {
    updateSchedule { $0.stampReceived(stamp, standingFor: wholeStamp) }
  }

  /// Runs the command once more, because its last run may have read an old value from the `--file`.
  func fileRecovered() { updateSchedule { $0.fileRecovered() } }

  /// Runs the command once more, unless the `--file` is repaired too often. Returns whether it will.
  func fileRepaired() -> Bool { updateSchedule { $0.fileRepaired(at: .now) } }

  private func updateSchedule<Value>(_ change: (inout RunSchedule) -> Value) -> Value {
    defer { wakeups.continuation.yield() }
    return schedule.withLockedValue(change)
  }

  /// Runs the command as often as needed, until the task is cancelled.
  func run(afterSuccess: () async -> Void) async {
    await withDiscardingTaskGroup { timers in
      for await _ in wakeups.stream where !Task.isCancelled {
        guard let stamp = schedule.withLockedValue({ $0.beginRunIfDue(at: .now) }) else { continue }
        let previous = schedule.withLockedValue { $0.appliedValue }
        runDeadline.withLockedValue { $0 = .now + timeout }
        defer { runDeadline.withLockedValue { $0 = nil } }
        if let problem = await attempt(stamp, after: previous) {
          guard !Task.isCancelled else { break }
          let pause = schedule.withLockedValue { $0.runFailed(for: stamp.value, at: .now) }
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
          schedule.withLockedValue { $0.runSucceeded(for: stamp.value) }
          await afterSuccess()
        }
      }
    }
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
