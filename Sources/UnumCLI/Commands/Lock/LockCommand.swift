// `unum lock`: runs a command on one machine at a time. Here are its options, its steps and its exit statuses.

import ArgumentParser
import NIOCore
import UnixSignals
import UnumClient

struct LockCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "lock", abstract: "Run a command on one machine at a time; needs voters.",
    usage: "unum lock [<options>] [<address> ...] -- <command> ...",
    discussion: """
      The cluster's value is the lock, and 0 means free. The command gets UNUM_FENCING_TOKEN, which rises with each \
      holder. If the lock cannot be renewed, the command and its descendants get SIGTERM and then SIGKILL, before \
      anybody else can have it. Addresses and their default are as for unum get.

      The exit status is the command's, or 128 plus the number of a signal. It is 75 if the lock was not free in time, \
      76 if it was lost, 69 if the cluster cannot be asked or has no voters, 127 if the command cannot be started, and \
      64 for a usage error.
      """)

  /// Exit statuses: `EX_UNAVAILABLE`, `EX_TEMPFAIL` and `EX_PROTOCOL`, which few commands use, and the shells' 127.
  enum Status {
    static let unavailable: Int32 = 69
    static let notAcquired: Int32 = 75
    static let lost: Int32 = 76
    static let notStarted: Int32 = 127
  }

  /// Thrown when a signal ends the wait for the lock.
  private struct InterruptionError: Error {
    let signal: UnixSignal
  }

  @Argument(help: ArgumentHelp("Nodes to ask, and after -- the command.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Option(
    name: .customLong("for"),
    help: ArgumentHelp("How long the lock lasts after its last renewal, from 1s to 1h.", valueName: "time"))
  var duration = "10s"
  @Flag(help: "Give up at once if the lock is not free.") var noWait = false
  @Option(help: ArgumentHelp("Give up if the lock is not free within this time.", valueName: "time"))
  var timeout: String?
  @Option(
    help: ArgumentHelp(
      "Keep the lock for this long after it was taken, even if the command ends sooner.", valueName: "time"))
  var atLeast: String?
  @Flag(help: "Leave the command's daemons running, without the lock, if it exits by itself.") var keepDaemons = false
  @Flag(help: "Say nothing if another command holds the lock.") var quiet = false
  @OptionGroup var trust: TrustOptions

  /// The longest lease or wait. A holder that dies blocks all others for the whole lease, so a longer lease is surely a
  /// mistake.
  private static let maximumDuration: Duration = .seconds(3600)
  /// How long `--no-wait` tries to get a response: enough to try another node if one hangs.
  private static let noWaitTimeout: Duration = .seconds(15)

  /// Whether the words after this one belong to the user's command.
  static func beginsCommand(_ word: String) -> Bool { word == "--" }

  func run() async throws {
    guard let command = ExternalCommand.after(Self.beginsCommand) else {
      throw ConfigurationError(given: "lock", problem: "names no command", remedy: "give one after --")
    }
    let allowedDurations = Stamp.Timer.durations.lowerBound...Self.maximumDuration
    let duration = try OptionValue(self.duration, of: "--for").time(in: allowedDurations)
    let limit = try waitLimit()
    let holdTime = try minimumHoldTime()
    let target = Target(addresses, flags: trust)
    try target.requireOneCluster()
    let setup = try ClientSetup(target)
    try await setup.runCommand { client in
      let lease = makeLease(for: duration, in: client)
      let outcome = await runUnderLock(command, lease: lease, with: setup, within: limit, atLeast: holdTime)
      // After Ctrl-C a shell continues its script, unless its child dies of SIGINT. So we do not just exit.
      if outcome.isInterrupted { JobControl.endByInterrupt() }
      switch outcome {
      case .ended(let termination):
        if termination.status != 0 { throw ExitCode(termination.status) }
      case .failed(let status): throw ExitCode(status)
      }
    }
  }

  /// A lease that wakes this process, if somebody has stopped it, when its run must be ended.
  private func makeLease(for duration: Duration, in client: ClusterClient) -> Lease {
    let timer = WakeTimer()
    if timer == nil {
      Terminal.printError("warning: no timer is left to wake unum lock if it is stopped; raise ulimit -i")
    }
    let interval = LockHolder.checkInterval(forLeaseOf: duration)
    @Sendable func wake(at time: Lease.Instant?) {
      if let time { timer?.wake(after: time - .now, thenEvery: interval) } else { timer?.cancel() }
    }
    return Lease(for: duration, in: client, setStopTime: wake, report: { Terminal.printError($0) })
  }

  private func minimumHoldTime() throws(ConfigurationError) -> Duration {
    guard let atLeast else { return .zero }
    return try OptionValue(atLeast, of: "--at-least").time(in: Stamp.Timer.durations)
  }

  private func waitLimit() throws(ConfigurationError) -> Duration? {
    guard let timeout else { return noWait ? Self.noWaitTimeout : nil }
    let time = try OptionValue(timeout, of: "--timeout").time(in: Duration.zero...Self.maximumDuration)
    guard time > .zero, !noWait else {
      throw ConfigurationError(
        given: "--timeout \(timeout)", problem: "there is no wait to limit", remedy: "give a time above 0, or --no-wait"
      )
    }
    return time
  }

  private func runUnderLock(
    _ command: ExternalCommand, lease: Lease, with setup: ClientSetup, within limit: Duration?,
    atLeast holdTime: Duration
  ) async -> LockHolder.Outcome {
    await withSignals { signalsForWait, signalsForCommand in
      var watchdogToDismiss: Watchdog?
      let outcome: LockHolder.Outcome
      do {
        // Start the watchdog before we take the lock, and dismiss it after the release, so that neither step delays the
        // hand-over between two holders.
        var watchdog = try await startWatchdog()
        watchdogToDismiss = watchdog
        let waiter = LockWaiter(for: lease, with: setup.client, waits: !noWait, isQuiet: quiet)
        let token = try await acquire(with: waiter, within: limit, until: signalsForWait)
        if !watchdog.isAlive {
          await watchdog.dismiss()
          watchdog = try await startWatchdog()
          watchdogToDismiss = watchdog
        }
        let holder = LockHolder(
          command, lease: lease, watchdog: watchdog, keepsDaemons: keepDaemons, on: setup.client.loop)
        let runOutcome = await holder.hold(token: token, forwarding: signalsForCommand)
        outcome = await release(lease, after: runOutcome, atLeast: holdTime)
      } catch {
        outcome = await reportFailedWait(error, of: setup)
        await lease.release()
      }
      await watchdogToDismiss?.dismiss()
      return outcome
    }
  }

  /// Releases the lock after a run, and returns the run's outcome, unless the release shows that the lock was lost.
  private func release(_ lease: Lease, after outcome: LockHolder.Outcome, atLeast holdTime: Duration) async
    -> LockHolder.Outcome
  {
    guard case .ended = outcome else {
      await lease.release()
      return outcome
    }
    guard let conflictingStamp = await lease.release(after: holdTime) else { return outcome }
    Terminal.printError("lost the lock before the command ended: the value has become \(conflictingStamp.value)")
    return .failed(status: Status.lost)
  }

  /// Traps the signals. The body gets one stream for the wait and one for the command. Each signal goes to both, so
  /// that none is lost between the end of the wait and the command's start.
  private func withSignals(_ body: (AsyncStream<UnixSignal>, AsyncStream<UnixSignal>) async -> LockHolder.Outcome) async
    -> LockHolder.Outcome
  {
    var trapped: [UnixSignal] = [.sigterm, .sigint, .sigquit, .sigusr1, .sigusr2]
    if !CurrentProcess.ignoresHangUps { trapped.append(.sighup) }
    let signals = await UnixSignalsSequence(trapping: trapped)
    let forWait = AsyncStream.makeStream(of: UnixSignal.self)
    let forCommand = AsyncStream.makeStream(of: UnixSignal.self)
    return await withDiscardingTaskGroup { tasks in
      tasks.addTask {
        for await signal in signals {
          forWait.continuation.yield(signal)
          forCommand.continuation.yield(signal)
        }
      }
      defer { tasks.cancelAll() }
      return await body(forWait.stream, forCommand.stream)
    }
  }

  private func startWatchdog() async throws -> Watchdog {
    do {
      return try await Watchdog()
    } catch {
      Terminal.printError("the command has not run: unum lock needs /bin/sh, which cannot be started (\(error))")
      throw ExitCode(Status.notStarted)
    }
  }

  /// Waits for the lock until a signal arrives, and returns the fencing token.
  private func acquire(with waiter: LockWaiter, within limit: Duration?, until signals: AsyncStream<UnixSignal>)
    async throws -> UInt64
  {
    let notAcquired = ExitCode(Status.notAcquired)
    return try await withThrowingTaskGroup(of: UInt64.self) { tasks in
      tasks.addTask {
        guard let token = try await waiter.acquire(within: limit) else { throw notAcquired }
        return token
      }
      tasks.addTask {
        for await signal in signals { throw InterruptionError(signal: signal) }
        throw notAcquired
      }
      defer { tasks.cancelAll() }
      guard let token = try await tasks.next() else { throw notAcquired }
      return token
    }
  }

  private func reportFailedWait(_ error: any Error, of setup: ClientSetup) async -> LockHolder.Outcome {
    switch error {
    case let interruption as InterruptionError: return .ended(.signaled(interruption.signal.rawValue))
    case let code as ExitCode: return .failed(status: code.rawValue)
    case let error as StoreError where error.code == .noVoters:
      Terminal.printError("the command has not run: a lock needs voters, and this cluster has none; see --voters")
    case let error as StoreError:
      let detail = await setup.failure(for: error).detail
      Terminal.printError(detail.adding(sentence: hintAtLockName(in: error)))
    default: Terminal.printError("\(error)")
    }
    return .failed(status: Status.unavailable)
  }

  /// Other tools take the lock's name where this command takes addresses.
  private func hintAtLockName(in error: StoreError) -> String? {
    guard addresses.count == 1, let word = addresses.first else { return nil }
    guard case .unresolved? = error.failures.first?.cause else { return nil }
    let looksLikeAddress = word.contains(".") || word.contains(":")
    return looksLikeAddress ? nil : "Locks have no names; \(word) was taken for a host"
  }
}
