// Runs the command of `unum lock` while the lease lasts, from its start until all processes of its run are gone.
//
// A timer on the event loop ends the run when the lease is lost. The timer waits for no request and prints nothing, so
// neither the network nor a full pipe can delay it. The timer polls the lease instead of firing at its deadline,
// because the loop's clock stops while the machine is suspended.

import NIOConcurrencyHelpers
import NIOCore
import SystemPackage
import UnixSignals

final class LockHolder: Sendable {
  enum Outcome {
    /// The command ran to its end under the lock, as far as the holder knows.
    case ended(ProcessSpawner.Termination)
    /// The command did not start, or was ended because the lock was lost. The reason has been printed.
    case failed(status: Int32)
  }

  private let command: ExternalCommand
  private let lease: Lease
  private let watchdog: Watchdog
  private let run: Run
  private let loop: any EventLoop
  private let supervisor: Supervisor
  private let isLost = NIOLockedValueBox(false)

  init(_ command: ExternalCommand, lease: Lease, watchdog: Watchdog, keepsDaemons: Bool, on loop: any EventLoop) {
    self.command = command
    self.lease = lease
    self.watchdog = watchdog
    self.loop = loop
    run = Run(watchdog: watchdog, keepsDaemons: keepsDaemons)
    supervisor = Supervisor(on: loop)
  }

  /// How often the lease is checked. Killing the command may take 10% of the lease, and we use at most 2% to notice.
  static func checkInterval(forLeaseOf duration: Duration) -> Duration { min(duration / 50, .milliseconds(100)) }

  private var checkInterval: Duration { Self.checkInterval(forLeaseOf: lease.duration) }

  /// Runs the command, and returns once all its processes are gone.
  func hold(token: UInt64, forwarding signals: AsyncStream<UnixSignal>) async -> Outcome {
    guard lease.permission() == .mayRun else {
      Terminal.printError("lost the lock before \(command.name) could start: \(lease.causeOfLoss)")
      return .failed(status: LockCommand.Status.notAcquired)
    }
    let terminal = JobControl(lendingTo: watchdog.groupID)
    var isInterrupted = false
    let interval = TimeAmount(checkInterval)
    let timer = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in self.enforceLease() }
    let outcome = await withDiscardingTaskGroup { tasks in
      tasks.addTask { try? await self.lease.keepRenewing() }
      tasks.addTask { try? await self.forward(signals) }
      tasks.addTask { try? await self.keepWatchdogUpdated() }
      tasks.addTask { try? await terminal?.lendWhenNeeded(to: self.run, stoppingFor: self.checkInterval) }
      defer { tasks.cancelAll() }
      let outcome = await runCommand(token: token)
      guard let terminal else { return outcome }
      // While the command has the terminal, Ctrl-C does not reach us, and the command may catch it and exit normally.
      // The watchdog shares the command's process group, so it can tell us whether there was a Ctrl-C.
      isInterrupted = await watchdog.dismiss() == .sawInterrupt
      guard isInterrupted else { return outcome }
      run.reclaimDaemons()
      await supervisor.end(run, of: command.name)
      if terminal.isAloneInGroup { return outcome }
      // We are part of a script or pipeline. Bash aborts a script on Ctrl-C only if its child dies of SIGINT, so this
      // process must die of SIGINT too, as `flock` does.
      return .ended(.signaled(UnixSignal.sigint.rawValue))
    }
    // Check once more: this process may have been paused since the last check, while the command ran without the lock.
    enforceLease()
    let timerStopped = loop.makePromise(of: Void.self)
    timer.cancel(promise: timerStopped)
    try? await timerStopped.futureResult.get()
    terminal?.takeBack(from: run, isInterrupted: isInterrupted || outcome.isInterrupted)
    reportEndedDaemons()
    if case .failed = outcome { return outcome }
    guard isLost.withLockedValue({ $0 }) else { return outcome }
    Terminal.printError("lost the lock, and ended \(command.name): \(lease.causeOfLoss)")
    return .failed(status: LockCommand.Status.lost)
  }

  /// Tells the watchdog about the orphans that we adopt. It polls, because the kernel does not announce an adoption.
  /// Each check reads a few files in /proc.
  private func keepWatchdogUpdated() async throws {
    while true {
      try await Task.sleep(for: .seconds(1))
      run.updateWatchdog()
    }
  }

  private func runCommand(token: UInt64) async -> Outcome {
    do {
      // The watchdog finds the run's processes by the name of its marker variable. We leave the value empty, because
      // the command may run `unum`, which warns of unknown `UNUM_` variables that have a value.
      let variables = ["UNUM_FENCING_TOKEN": "\(token)", watchdog.marker: ""]
      let result = try await supervisor.run(command, as: run, adding: variables)
      return .ended(result.termination)
    } catch {
      let (cause, remedy) = command.explanation(of: error)
      Terminal.printError("\(command.name) cannot be started (\(cause)); \(remedy)")
      return .failed(status: LockCommand.Status.notStarted)
    }
  }

  private func reportEndedDaemons() {
    guard !run.endedDaemons.isEmpty else { return }
    Terminal.printError(
      "ended \(run.endedDaemons.names), which \(command.name) left running; "
        + "--keep-daemons keeps daemons if the command ends by itself")
  }

  private func enforceLease() {
    let permission = lease.permission()
    guard permission != .mayRun else { return }
    let wasAlreadyLost = isLost.exchange(true)
    if !wasAlreadyLost { run.terminate() }
    if permission == .mustBeKilled { run.killAll() }
  }

  /// Forwards each signal as if the command ran on its own. SIGINT and SIGQUIT go to the whole process group, as
  /// they would from a terminal. Other signals go only to the command, which decides what they mean for its workers.
  private func forward(_ signals: AsyncStream<UnixSignal>) async throws {
    var firstSIGTERMAt: ContinuousClock.Instant?
    for await signal in signals {
      while supervisor.phase == .notStarted { try await Task.sleep(for: .milliseconds(1)) }
      var isSecondStopRequest = false
      if let firstSIGTERMAt, [.sigterm, .sigint].contains(signal) {
        isSecondStopRequest = .now - firstSIGTERMAt >= StopSignals.duplicateWindow
      }
      if [.sigterm, .sigint, .sigquit].contains(signal) { run.markInterrupted() }
      if signal == .sigterm {
        if firstSIGTERMAt == nil { firstSIGTERMAt = .now }
        supervisor.waitsInsteadOfKilling = true
      }
      switch (signal, supervisor.phase) {
      // The command has exited, and the user will no longer wait for the processes that it left behind.
      case (_, .ended) where isSecondStopRequest: run.killAll()
      case (.sigint, _), (.sigquit, _): run.forward(signal.rawValue)
      case (_, .running(let process)): run.forward(signal.rawValue, onlyTo: process)
      default: break
      }
    }
  }
}

extension LockHolder.Outcome {
  /// Whether SIGINT ended the command or the wait for the lock.
  var isInterrupted: Bool {
    guard case .ended(let termination) = self else { return false }
    return termination == .signaled(UnixSignal.sigint.rawValue)
  }
}
