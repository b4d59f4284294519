// Runs a user's command, one run at a time, and cleans up every process that it starts.
//
// Processes that remain get time to end or to become daemons, then SIGTERM, and later SIGKILL. Ending them as soon as
// the command exits would catch a daemon between its fork and its `setsid`.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import SystemPackage
import UnixSignals
import Unum

final class Supervisor: Sendable {
  enum Phase: Equatable {
    case notStarted
    case running(process: Int32)
    /// The command has ended. Other processes of its run may still run.
    case ended
  }

  /// The time that processes have to end or to become daemons, before SIGTERM. A daemon needs milliseconds, except on
  /// a busy machine. With more, a command that always leaves a process behind would hold up the next run for longer.
  private static let settleTime: Duration = .seconds(2)
  /// The time between SIGTERM and SIGKILL: enough to clean up. Both times together are less than Docker's 10 s.
  private static let grace: Duration = .seconds(5)
  /// How often to check whether a run's processes have ended. A check reads some files in /proc for each of them.
  private static let pollInterval: Duration = .milliseconds(50)

  private let loop: any EventLoop
  private let state = NIOLockedValueBox((phase: Phase.notStarted, stopSignal: UnixSignal.sigterm, isPatient: false))

  /// Makes a supervisor. Its timers run on `loop`, because they must also fire in a cancelled task.
  init(on loop: any EventLoop) { self.loop = loop }

  var phase: Phase { state.withLockedValue { $0.phase } }

  /// Whether processes that are left after SIGTERM may take as long as they need, instead of being killed.
  var isPatient: Bool {
    get { state.withLockedValue { $0.isPatient } }
    set { state.withLockedValue { $0.isPatient = newValue } }
  }

  /// Chooses the first signal that a run gets when its task is cancelled.
  func stop(with signal: UnixSignal) { state.withLockedValue { $0.stopSignal = signal } }

  /// Runs a command until all processes of the run are gone. Returns how it ended, and whether it outlasted `timeout`.
  /// - Throws: only if the command has not started.
  func run(
    _ command: ExternalCommand, as run: Run = Run(), adding variables: [String: String], timeout: Duration? = nil
  ) async throws(Errno)
    -> (termination: ProcessSpawner.Termination, isLate: Bool)
  {
    let started = loop.makePromise(of: Bool.self)
    let (timeouts, running) = AsyncStream.makeStream(of: Void.self)
    let timer = timeout.map { loop.scheduleTask(in: TimeAmount($0)) { running.yield() } }
    defer { timer?.cancel() }
    async let isLate = {
      // The stream ends when the command does, or when the task is cancelled.
      let isLate = await timeouts.contains { _ in true }
      guard (try? await started.futureResult.get()) == true else { return false }
      await self.end(run, of: command.name, isLate: isLate)
      return isLate
    }()
    // This has an effect only if the command could not be started.
    defer { started.succeed(false) }
    let termination = try await ProcessSpawner.shared.run(
      command, in: run.placement, adding: variables, telling: run.watchdog
    ) { [self] process in
      run.commandStarted(process)
      state.withLockedValue { $0.phase = .running(process: process) }
      started.succeed(true)
    }
    state.withLockedValue { $0.phase = .ended }
    run.commandEnded(termination)
    running.finish()
    return (termination, await isLate)
  }

  /// Ends the processes that are left of a run, and reports those that did not end by themselves.
  func end(_ run: Run, of program: String, isLate: Bool = false) async {
    defer { abandonUnstoppableDaemons(of: run) }
    let signal = isLate ? .sigterm : Task.isCancelled ? state.withLockedValue { $0.stopSignal } : nil
    if signal != .sigterm {
      if let signal {
        run.interrupt()
        run.forward(signal.rawValue)
      }
      if await empties(run, within: Self.settleTime) { return }
      let advice = run.mayLeaveDaemons ? "; start it with setsid if it should stay" : ""
      Terminal.printError("sending SIGTERM to \(run), which \(program) left running\(advice)")
    }
    run.terminate()
    if await empties(run, within: Self.grace) { return }
    if isPatient {
      Terminal.printError("waiting for \(run) to end; another SIGTERM or SIGINT kills it")
    } else {
      let killed = run.description
      run.killAll()
      Terminal.printError("killed \(killed), still running \(Self.grace.inWords) after SIGTERM")
      // A daemon might replace its killed workers without end.
      abandonUnstoppableDaemons(of: run)
    }
    // A process may outlast SIGKILL, as in a write to a slow disk. The lock must not be released before it is gone.
    while !(await empties(run, within: Self.grace)), run.watchdog != nil {}
  }

  private func abandonUnstoppableDaemons(of run: Run) {
    guard run.watchdog != nil, case let daemons = run.abandonUnstoppableDaemons(), !daemons.isEmpty else { return }
    Terminal.printError(
      "not permitted to signal \(daemons.names), which will run on without the lock; give --keep-daemons if it should",
      level: .warning)
  }

  private func empties(_ run: Run, within time: Duration) async -> Bool {
    let deadline = ContinuousClock.now + time
    while !run.poll() {
      guard .now < deadline else { return false }
      try? await loop.scheduleTask(in: TimeAmount(Self.pollInterval)) {}.futureResult.get()
    }
    return true
  }
}
