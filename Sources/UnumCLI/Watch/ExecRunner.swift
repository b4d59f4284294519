// The command of `unum watch --exec`, and when it runs.
//
// It runs until a run with the newest value has succeeded. Rejected: a queue of changes. A slow command would fall ever
// further behind, and act on values that were replaced long ago.

import NIOConcurrencyHelpers
import Subprocess
import SystemPackage
import Unum
import UnumFiles

/// Runs a program whenever the value changes, one run at a time.
final class ExecRunner: Sendable {
  /// The last run did not succeed.
  private struct Failure {
    var value: Int64
    var pause: Duration
    var retry: ContinuousClock.Instant
  }

  /// The bounds of the exponential backoff between retries. A transient failure then costs a second, and a permanent
  /// one logs two lines a minute.
  private static let pauses = Duration.seconds(1)...Duration.seconds(30)

  private let program: String
  private let arguments: [String]
  private let timeout: Duration
  private let supervisor: Supervisor
  private let newest = NIOLockedValueBox<Stamp?>(nil)
  /// Has an element whenever a run may be due.
  private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(_ program: String, arguments: [String], timeout: Duration, supervisor: Supervisor) {
    self.program = program
    self.arguments = arguments
    self.timeout = timeout
    self.supervisor = supervisor
  }

  func take(_ stamp: Stamp) {
    newest.withLockedValue { $0 = stamp }
    wakeups.continuation.yield()
  }

  /// Runs the command as often as needed, until the task is cancelled.
  /// - Throws: a `ConfigurationError` if the first run cannot even start, which is usually a typing error.
  func run() async throws {
    try await withThrowingDiscardingTaskGroup { timers in
      var previous: Int64?
      var failure: Failure?
      for await _ in wakeups.stream where !Task.isCancelled {
        guard let stamp = newest.withLockedValue({ $0 }) else { continue }
        // A failed run may have done half of its work, so after it even the previous value needs a run.
        guard failure.map({ stamp.value != $0.value || .now >= $0.retry }) ?? (stamp.value != previous) else {
          continue
        }
        guard let problem = try await attempt(stamp, after: previous, isFirst: previous == nil && failure == nil) else {
          previous = stamp.value
          failure = nil
          continue
        }
        guard !Task.isCancelled else { break }
        let doubled = failure.flatMap { $0.value == stamp.value ? $0.pause * 2 : nil }
        let pause = min(doubled ?? Self.pauses.lowerBound, Self.pauses.upperBound)
        failure = Failure(value: stamp.value, pause: pause, retry: .now + pause)
        Terminal.printError(
          "\(program) \(problem), for the value \(stamp.value); trying again within \(Quantity.seconds(pause))")
        timers.addTask { if (try? await Task.sleep(for: pause)) != nil { self.wakeups.continuation.yield() } }
      }
    }
  }

  /// Runs the command once, and returns what went wrong, if anything.
  private func attempt(_ stamp: Stamp, after previous: Int64?, isFirst: Bool) async throws -> String? {
    let environment = Environment.inherit.updating([
      "UNUM_VALUE": "\(stamp.value)", "UNUM_GENERATION": "\(stamp.generation)",
      "UNUM_PREVIOUS": previous.map { "\($0)" } ?? "",
    ])
    do {
      return switch try await supervisor.run(program, arguments, in: environment, timeout: timeout) {
      case .exited(0): nil
      case .exited(let status): "failed with status \(status)"
      case .signaled(let number): "was ended by signal \(number)"
      case nil: "took longer than \(Quantity.seconds(timeout)) (--timeout)"
      }
    } catch let error as SubprocessError {
      let (cause, remedy) = Self.explanation(of: error.underlyingError, starting: program)
      guard isFirst else { return "cannot be started (\(cause))" }
      throw ConfigurationError(given: "--exec \(program)", problem: "cannot be started (\(cause))", remedy: remedy)
    }
  }

  /// Why the program did not start. The library says "no such file" also of files that are there, so we check.
  static func explanation(of error: Errno?, starting program: String) -> (cause: String, remedy: String) {
    let usual = "name a program and its arguments, or give a shell's line to sh -c"
    let firstLine = "begin it with a line such as #!/bin/sh"
    if error == .execFormatError { return ("it is neither a program for this machine nor a script", firstLine) }
    if let error, error != .noSuchFileOrDirectory { return (error.description, usual) }
    let folders = program.contains("/") ? [""] : (CurrentProcess.variable("PATH") ?? "").split(separator: ":")
    guard let path = folders.map({ $0.isEmpty ? program : "\($0)/\(program)" }).first(where: Self.isFile) else {
      return Self.isFile(program) ? ("it is not in PATH", "write ./\(program)") : ("there is no such program", usual)
    }
    return CurrentProcess.mayExecute(path)
      ? ("the interpreter that it names is missing", firstLine)
      : ("it is not executable", "allow that with chmod +x \(path)")
  }

  private static func isFile(_ path: String) -> Bool { (try? FilePath(path).stat())?.type == .regular }
}
