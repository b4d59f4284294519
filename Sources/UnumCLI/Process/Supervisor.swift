// Runs a user's command, one run at a time, and cleans up every process that it starts.
//
// Processes that remain in the command's group get time to leave it, then SIGTERM, and later SIGKILL. Ending the group
// as soon as the command exits would catch a daemon between its fork and its `setsid`.

import NIOConcurrencyHelpers
import NIOCore
import SystemPackage
import UnixSignals

final class Supervisor: Sendable {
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
  /// How often to check whether a process group is empty, which nothing reports. Each check may read all of /proc.
  private static let pollInterval: Duration = .milliseconds(50)

  private let loop: any EventLoop
  private let watchdog: Watchdog?
  private let state = NIOLockedValueBox((phase: Phase.notStarted, stopSignal: UnixSignal.sigterm, isPatient: false))

  /// Makes a supervisor. Its timers run on `loop`, because they must also fire in a cancelled task. With a watchdog, a
  /// run joins that group and has our input and terminal. Otherwise it has its own session, so Ctrl-C reaches it once.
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

  /// Runs a command until its process group is empty. Returns how it ended, and whether it ran longer than `timeout`.
  /// - Throws: only if the command has not started.
  func run(_ command: ExternalCommand, adding variables: [String: String], timeout: Duration? = nil) async throws(Errno)
    -> (termination: ProcessSpawner.Termination, isLate: Bool)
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
    let placement = watchdog.map { ProcessSpawner.Placement.group($0.groupID) } ?? .ownSession
    let termination = try await ProcessSpawner.shared.run(command, in: placement, adding: variables) { [self] process in
      watchdog?.follow(process)
      state.withLockedValue { $0.phase = .running(process: process) }
      started.succeed(process)
    }
    state.withLockedValue { $0.phase = .ended }
    watchdog?.commandEnded()
    running.finish()
    return (termination, await isLate)
  }

  /// Ends the processes that are left of a run, and reports those that did not end by themselves.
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
      Terminal.printError("killed \(killed), still running \(DurationText.seconds(Self.grace)) after SIGTERM")
    }
    // A process may outlast SIGKILL, as in a write to a slow disk. The lock must not be released before it is gone.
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
