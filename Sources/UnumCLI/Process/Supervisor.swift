// Runs a user's command, and cleans up every process that it starts.
//
// A run has a session of its own. So a signal reaches a script's children too, and Ctrl-C does not arrive twice. What
// is still in its process group at the end gets SIGTERM, and later SIGKILL. Rejected: ending the group at the moment
// when the command exits. A daemon forks first and makes its own session afterwards, so it would be caught in between.

import NIOConcurrencyHelpers
import NIOCore
import Subprocess
import SystemPackage
import Unum

/// The parent of all child processes. There is one in a process, and it runs one command at a time.
final class Supervisor: Sendable {
  /// The child whose exit status belongs to swift-subprocess.
  private enum Command {
    case absent, starting
    case running(Int32)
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
  private let command = NIOLockedValueBox(Command.absent)
  private let stopSignal = NIOLockedValueBox(Signal.terminate)

  /// - Parameters:
  ///   - loop: for timers, which must also run in a task that is cancelled.
  ///   - watchdog: with one, a run joins its group in place of a new session, and has our input and our terminal.
  init(on loop: any EventLoop, watchdog: Watchdog? = nil) {
    self.loop = loop
    self.watchdog = watchdog
  }

  /// Chooses the first signal that a run gets when its task is cancelled.
  func stop(with number: Int32) { stopSignal.withLockedValue { $0 = Signal(rawValue: number) } }

  /// Runs a program with our output, and returns when its process group is empty.
  /// - Returns: how the program ended; nil if it ran for longer than `timeout`.
  func run(_ program: String, _ arguments: [String], in environment: Environment, timeout: Duration?) async throws
    -> TerminationStatus?
  {
    let started = loop.makePromise(of: ProcessGroup?.self)
    let (timeouts, running) = AsyncStream.makeStream(of: Void.self)
    let timer = timeout.map { loop.scheduleTask(in: TimeAmount($0)) { running.yield() } }
    defer { timer?.cancel() }
    return try await withThrowingTaskGroup(of: Bool.self) { tasks in
      tasks.addTask { [self] in
        // The stream ends when the program does, or when the task is cancelled.
        let isLate = await timeouts.contains { _ in true }
        if let group = try await started.futureResult.get() { await end(group, of: program, isLate: isLate) }
        return isLate
      }
      let status =
        watchdog == nil
        ? try await spawn(program, arguments, in: environment, input: .none, started: started)
        : try await spawn(program, arguments, in: environment, input: .currentStandardInput, started: started)
      running.finish()
      return try await tasks.next() == true ? nil : status
    }
  }

  /// Collects the exit status of each child that has ended, except the command's. The first process of a container, or
  /// a subreaper, becomes the parent of all orphans, and they would stay as zombies.
  func reapOrphans() {
    command.withLockedValue { command in
      if case .starting = command { return }
      while let child = CurrentProcess.endedChild, child != watchdog?.identifier {
        if case .running(child) = command { return }
        CurrentProcess.reap(child)
      }
    }
  }

  private func spawn(
    _ program: String, _ arguments: [String], in environment: Environment, input: some InputProtocol,
    started: EventLoopPromise<ProcessGroup?>
  ) async throws -> TerminationStatus {
    var options = PlatformOptions()
    options.createSession = watchdog == nil
    options.processGroupID = watchdog?.identifier
    // On cancellation the library kills the program after these steps. It must not do so before `end` has.
    options.teardownSequence = [.send(signal: .resume, allowedDurationToNextStep: (Self.settleTime + Self.grace) * 2)]
    command.withLockedValue { $0 = .starting }
    defer {
      command.withLockedValue { $0 = .absent }
      // This has an effect only if the program could not be started.
      started.succeed(nil)
      reapOrphans()
    }
    return try await Subprocess.run(
      program.contains("/") ? .path(FilePath(program)) : .name(program), arguments: Arguments(arguments),
      environment: environment, platformOptions: options, input: input, output: .currentStandardOutput,
      error: .currentStandardError
    ) { execution in
      let leader = execution.processIdentifier.value
      command.withLockedValue { $0 = .running(leader) }
      watchdog?.follow(leader)
      started.succeed(ProcessGroup(identifier: leader, watchdog: watchdog?.identifier))
    }.terminationStatus
  }

  /// Ends what is left of a run, and reports what did not end by itself.
  private func end(_ group: ProcessGroup, of program: String, isLate: Bool) async {
    let signal = isLate ? .terminate : Task.isCancelled ? stopSignal.withLockedValue { $0 } : nil
    if let signal { group.send(signal) }
    if signal != .terminate {
      if await empties(group, within: Self.settleTime) { return }
      let advice = signal == nil ? "; start it with setsid if it should stay" : ""
      Terminal.printError("sending SIGTERM to \(group), which \(program) left running\(advice)")
      group.send(.terminate)
    }
    if await empties(group, within: Self.grace) { return }
    let killed = group.description
    group.send(.kill)
    Terminal.printError("killed \(killed), still running \(Quantity.seconds(Self.grace)) after SIGTERM")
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
