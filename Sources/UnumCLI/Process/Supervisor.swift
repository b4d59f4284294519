// Runs a user's command, and cleans up every process that it starts.
//
// What is still in the command's process group at its end gets SIGTERM, and later SIGKILL. Rejected: ending the group at
// the moment when the command exits. A daemon forks first and makes its own session afterwards, so it would be caught
// in between.

import NIOConcurrencyHelpers
import NIOCore
import SystemPackage
import UnixSignals

/// Runs one command at a time.
final class Supervisor: Sendable {
  /// Where the present run is.
  enum Phase: Equatable {
    case notStarted
    case running(process: Int32)
    /// The command has ended. Other processes of its group may still run.
    case ended
  }

  /// The time that processes have to end or to leave the group, before SIGTERM. A daemon needs milliseconds, except on
  /// a busy machine. With more, a command that always leaves a process behind would hold up the next run for longer.
  private static let settleTime: Duration = .seconds(2)
  /// The time between SIGTERM and SIGKILL: enough to clean up. Both times together are less than Docker's 10 s.
  private static let grace: Duration = .seconds(5)
  /// Nothing reports that a process group is empty, so we poll. Each poll may read all of /proc.
  private static let pollInterval: Duration = .milliseconds(50)

  private let loop: any EventLoop
  private let watchdog: Watchdog?
  private let state = NIOLockedValueBox((phase: Phase.notStarted, stopSignal: UnixSignal.sigterm, isPatient: false))

  /// - Parameters:
  ///   - loop: for timers, which must also run in a task that is cancelled.
  ///   - watchdog: with one, a run joins its group, and has our input and our terminal. Without one, a run has a
  ///     session of its own, so that Ctrl-C does not reach it twice.
  init(on loop: any EventLoop, watchdog: Watchdog? = nil) {
    self.loop = loop
    self.watchdog = watchdog
  }

  var phase: Phase { state.withLockedValue { $0.phase } }

  /// Whether processes that are left after SIGTERM may take as long as they need, instead of being killed.
  var isPatient: Bool {
    get { state.withLockedValue { $0.isPatient } }
    set { state.withLockedValue { $0.isPatient = newValue } }
  }

  /// Chooses the first signal that a run gets when its task is cancelled.
  func stop(with signal: UnixSignal) { state.withLockedValue { $0.stopSignal = signal } }

  /// Runs a command, and returns when its process group is empty.
  /// - Returns: how the command ended, and whether it ran for longer than `timeout`.
  /// - Throws: only if the command has not started.
  func run(_ command: Command, adding variables: [String: String], timeout: Duration? = nil) async throws(Errno)
    -> (termination: Launcher.Termination, isLate: Bool)
  {
    let started = loop.makePromise(of: Int32?.self)
    let (timeouts, running) = AsyncStream.makeStream(of: Void.self)
    let timer = timeout.map { loop.scheduleTask(in: TimeAmount($0)) { running.yield() } }
    defer { timer?.cancel() }
    async let isLate = {
      // The stream ends when the command does, or when the task is cancelled.
      let isLate = await timeouts.contains { _ in true }
      guard let process = try? await started.futureResult.get() else { return false }
      await self.end(self.watchdog?.group ?? ProcessGroup(identifiers: [process]), of: command.name, isLate: isLate)
      return isLate
    }()
    // This has an effect only if the command could not be started.
    defer { started.succeed(nil) }
    let placement = watchdog.map { Launcher.Placement.group($0.groupID) } ?? .ownSession
    let termination = try await Launcher.shared.run(command, in: placement, adding: variables) { [self] process in
      watchdog?.follow(process)
      state.withLockedValue { $0.phase = .running(process: process) }
      started.succeed(process)
    }
    state.withLockedValue { $0.phase = .ended }
    watchdog?.commandEnded()
    running.finish()
    return (termination, await isLate)
  }

  /// Ends what is left of a run, and reports what did not end by itself.
  private func end(_ group: ProcessGroup, of program: String, isLate: Bool) async {
    let signal = isLate ? .sigterm : Task.isCancelled ? state.withLockedValue { $0.stopSignal } : nil
    if signal != .sigterm {
      if let signal { group.forward(signal.rawValue) }
      if await empties(group, within: Self.settleTime) { return }
      let advice = signal == nil && !isPatient ? "; start it with setsid if it should stay" : ""
      Terminal.printError("sending SIGTERM to \(group), which \(program) left running\(advice)")
    }
    group.terminate()
    if await empties(group, within: Self.grace) { return }
    if isPatient {
      Terminal.printError("waiting for \(group) to end; another SIGTERM or SIGINT kills it")
    } else {
      let killed = group.description
      group.killAll()
      Terminal.printError("killed \(killed), still running \(Quantity.seconds(Self.grace)) after SIGTERM")
    }
    // A process may outlast SIGKILL, as in a write to a slow disk. A lock must not be released before it is gone.
    while watchdog != nil, !(await empties(group, within: Self.grace)) {}
  }

  private func empties(_ group: ProcessGroup, within time: Duration) async -> Bool {
    let deadline = ContinuousClock.now + time
    while !group.isEmpty {
      guard .now < deadline else { return false }
      try? await loop.scheduleTask(in: TimeAmount(Self.pollInterval)) {}.futureResult.get()
    }
    return true
  }
}
