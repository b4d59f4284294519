// The command of `unum lock`, from its start until its process group is empty.
//
// A timer on the event loop ends the group when the lease says so. It waits for no request and prints nothing, so
// neither the network nor a full pipe can delay it. It looks often instead of sleeping until the deadline, because the
// loop's clock stands still in suspend.

import NIOConcurrencyHelpers
import NIOCore
import Subprocess

/// Runs a program for as long as a lease allows.
final class LockHolder: Sendable {
  private let program: String
  private let arguments: [String]
  private let lease: Lease
  private let watchdog: Watchdog
  private let loop: any EventLoop
  private let supervisor: Supervisor
  private let isLost = NIOLockedValueBox(false)

  init(_ program: String, _ arguments: [String], lease: Lease, watchdog: Watchdog, on loop: any EventLoop) {
    self.program = program
    self.arguments = arguments
    self.lease = lease
    self.watchdog = watchdog
    self.loop = loop
    supervisor = Supervisor(on: loop, watchdog: watchdog)
  }

  /// A small part of the tenth that the lease leaves for the kill, and too short for a person at a prompt to notice.
  private var checkInterval: TimeAmount { TimeAmount(min(lease.duration / 50, .milliseconds(100))) }

  /// Returns the exit status, once nothing of the command is left.
  func run(token: UInt64, forwarding signals: AsyncStream<Int32>) async -> Int32 {
    guard lease.standing() == .mayRun else {
      Terminal.printError("lost the lock before \(program) could start: \(lease.causeOfLoss)")
      return LockCommand.Status.notAcquired
    }
    let terminal = JobControl()
    let timer = loop.scheduleRepeatedTask(initialDelay: checkInterval, delay: checkInterval) { [self] _ in
      enforceLease()
      terminal.lendIfNeeded(to: watchdog.group)
      supervisor.reapOrphans()
    }
    let status = await withDiscardingTaskGroup { tasks in
      tasks.addTask { try? await self.lease.keep() }
      tasks.addTask { try? await self.forward(signals) }
      defer { tasks.cancelAll() }
      return await runCommand(token: token)
    }
    // The check before this may have come before a pause, in which the command ran on without the lock.
    enforceLease()
    let stopped = loop.makePromise(of: Void.self)
    timer.cancel(promise: stopped)
    try? await stopped.futureResult.get()
    terminal.takeBack(from: watchdog.group, status: status)
    // This ends the watchdog, and any process that was forked while the supervisor looked for the last ones.
    watchdog.group.send(.kill)
    guard isLost.withLockedValue({ $0 }) else { return status }
    Terminal.printError("lost the lock, and ended \(program): \(lease.causeOfLoss)")
    return LockCommand.Status.lost
  }

  private func runCommand(token: UInt64) async -> Int32 {
    let environment = Environment.inherit.updating(["UNUM_FENCING_TOKEN": "\(token)"])
    do {
      return switch try await supervisor.run(program, arguments, in: environment, timeout: nil) {
      case .exited(let status): status
      case .signaled(let number): LockCommand.Status.signal(number)
      case nil: LockCommand.Status.lost
      }
    } catch {
      let (cause, remedy) = ExecRunner.explanation(of: (error as? SubprocessError)?.underlyingError, starting: program)
      Terminal.printError("\(program) cannot be started (\(cause)); \(remedy)")
      return LockCommand.Status.notStarted
    }
  }

  private func enforceLease() {
    let standing = lease.standing()
    guard standing != .mayRun else { return }
    let hadNotice = isLost.withLockedValue { isLost in
      defer { isLost = true }
      return isLost
    }
    if !hadNotice { watchdog.group.send(.terminate) }
    if standing == .mustBeKilled { watchdog.group.send(.kill) }
  }

  /// The command decides what a signal means, and keeps the lock for as long as it takes to stop.
  private func forward(_ signals: AsyncStream<Int32>) async throws {
    for await number in signals {
      while !watchdog.hasCommand { try await Task.sleep(for: .milliseconds(1)) }
      watchdog.group.send(Signal(rawValue: number))
    }
  }
}
