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

  private struct State {
    var phase = Phase.notStarted
    var stopSignal = UnixSignal.sigterm
    var waitsInsteadOfKilling = false
  }

  /// The time that processes have to end or to become daemons, before SIGTERM. A daemon needs milliseconds, except on a
  /// busy machine. A longer time would delay every run of a command that always leaves a process behind.
  private static let settleTime: Duration = .seconds(2)
  /// The time between SIGTERM and SIGKILL: enough to clean up. Together with `settleTime`, it is less than the 10 s
  /// that Docker allows for a stop.
  private static let gracePeriod: Duration = .seconds(5)
  /// How often to check whether a run's processes have ended. A check reads some files in /proc for each of them.
  private static let pollInterval: Duration = .milliseconds(50)

  private let loop: any EventLoop
  private let state = NIOLockedValueBox(State())

  /// Makes a supervisor. Its timers run on `loop`, because they must also fire in a cancelled task.
  init(on loop: any EventLoop) { self.loop = loop }

  var phase: Phase { state.withLockedValue { $0.phase } }

  /// Whether processes that are left after SIGTERM may take as long as they need, instead of being killed.
  var waitsInsteadOfKilling: Bool {
    get { state.withLockedValue { $0.waitsInsteadOfKilling } }
    set { state.withLockedValue { $0.waitsInsteadOfKilling = newValue } }
  }

  /// Chooses the first signal that a run gets when its task is cancelled.
  func setStopSignal(_ signal: UnixSignal) { state.withLockedValue { $0.stopSignal = signal } }

  /// Runs a command until all processes of the run are gone. Returns how it ended, and whether it outlasted `timeout`.
  /// - Throws: only if the command has not started.
  func run(
    _ command: ExternalCommand, as run: Run = Run(), adding variables: [String: String], timeout: Duration? = nil
  ) async throws(Errno)
    -> (termination: ProcessSpawner.Termination, hasTimedOut: Bool)
  {
    let started = loop.makePromise(of: Bool.self)
    let (timeouts, continuation) = AsyncStream.makeStream(of: Void.self)
    let timer = timeout.map { timeout in
      loop.scheduleTask(in: TimeAmount(timeout)) { continuation.yield() }
    }
    defer { timer?.cancel() }
    async let hasTimedOut = waitAndCleanUp(run, of: command.name, started: started.futureResult, timeouts: timeouts)
    // Tell `waitAndCleanUp` if the command could not be started. This does nothing after `succeed(true)` below.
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
    continuation.finish()
    return (termination, await hasTimedOut)
  }

  /// Ends the run once its command has ended or timed out, or the task is cancelled. Returns whether it timed out.
  /// - Parameter timeouts: yields at the timeout, and finishes when the command ends.
  private func waitAndCleanUp(
    _ run: Run, of program: String, started: EventLoopFuture<Bool>, timeouts: AsyncStream<Void>
  ) async -> Bool {
    var iterator = timeouts.makeAsyncIterator()
    let hasTimedOut = await iterator.next() != nil
    guard let hasStarted = try? await started.get(), hasStarted else { return false }
    await end(run, of: program, hasTimedOut: hasTimedOut)
    return hasTimedOut
  }

  /// Ends the processes that are left of a run, and reports those that did not end by themselves.
  func end(_ run: Run, of program: String, hasTimedOut: Bool = false) async {
    defer { abandonUnstoppableDaemons(of: run) }
    let signal = firstSignal(hasTimedOut: hasTimedOut)
    // Unless SIGTERM is due at once, first give the processes time to end by themselves.
    if signal != .sigterm {
      if let signal {
        run.markInterrupted()
        run.forward(signal.rawValue)
      }
      if await waitForExit(of: run, within: Self.settleTime) { return }
      let advice = run.mayLeaveDaemons ? "; start it with setsid if it should stay" : ""
      Terminal.printError("sending SIGTERM to \(run), which \(program) left running\(advice)")
    }
    run.terminate()
    if await waitForExit(of: run, within: Self.gracePeriod) { return }
    if waitsInsteadOfKilling {
      Terminal.printError("waiting for \(run) to end; another SIGTERM or SIGINT kills it")
    } else {
      let killed = run.description
      run.killAll()
      Terminal.printError("killed \(killed), still running \(Self.gracePeriod.formatted) after SIGTERM")
      // Stop waiting for daemons that we cannot signal, because they might replace their killed workers for ever.
      abandonUnstoppableDaemons(of: run)
    }
    // A process may outlast SIGKILL, as in a write to a slow disk. The lock must not be released before it is gone.
    var hasExited = await waitForExit(of: run, within: Self.gracePeriod)
    while run.isUnderLock, !hasExited {
      hasExited = await waitForExit(of: run, within: Self.gracePeriod)
    }
  }

  /// The signal to send to a run at once; nil if its command has ended by itself.
  private func firstSignal(hasTimedOut: Bool) -> UnixSignal? {
    if hasTimedOut { return .sigterm }
    guard Task.isCancelled else { return nil }
    return state.withLockedValue { $0.stopSignal }
  }

  private func abandonUnstoppableDaemons(of run: Run) {
    guard run.isUnderLock else { return }
    let daemons = run.abandonUnstoppableDaemons()
    guard !daemons.isEmpty else { return }
    Terminal.printError(
      "not permitted to signal \(daemons.names), which keeps running without the lock; stop it if it needs the lock",
      level: .warning)
  }

  /// Waits until all processes of the run have ended, and returns false on timeout.
  private func waitForExit(of run: Run, within time: Duration) async -> Bool {
    let deadline = ContinuousClock.now + time
    while !run.pollForExit() {
      guard .now < deadline else { return false }
      // `Task.sleep` would return at once in a cancelled task.
      let timer = loop.scheduleTask(in: TimeAmount(Self.pollInterval)) {}
      try? await timer.futureResult.get()
    }
    return true
  }
}
