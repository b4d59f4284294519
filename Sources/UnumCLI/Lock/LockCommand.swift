// `unum lock`: runs a command on one machine at a time. This file has the options, the wait and the exit statuses.

import ArgumentParser
import NIOCore
import UnixSignals
import UnumClient

/// Runs a command while it holds the cluster's value as a lock.
struct LockCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "lock", abstract: "Run a command on one machine at a time; needs voters.",
    usage: "unum lock [<options>] [<address> ...] -- <command> ...",
    discussion: """
      The cluster's value is the lock, and 0 means free. The command gets UNUM_FENCING_TOKEN, which rises with each \
      holder. If the lock cannot be renewed, the command's process group gets SIGTERM and then SIGKILL, before anybody \
      else can have it. Addresses are as for unum get; the default is UNUM_ADDR, else 127.0.0.1:8080.

      The exit status is the command's, or 128 plus the number of a signal. It is 75 if the lock was not free in time, \
      76 if it was lost, 69 if the cluster cannot be asked or has no voters, 127 if the command cannot be started, and \
      64 if an option is wrong.
      """)

  /// `EX_UNAVAILABLE`, `EX_TEMPFAIL` and `EX_PROTOCOL` of sysexits, which few commands use, and two rules of shells.
  enum Status {
    static let unavailable: Int32 = 69
    static let notAcquired: Int32 = 75
    static let lost: Int32 = 76
    static let notStarted: Int32 = 127
    static func signal(_ number: Int32) -> Int32 { 128 + number }
  }

  // ArgumentParser allows only one list of arguments, and drops the `--` from it.
  @Argument(help: ArgumentHelp("Nodes to ask, and after -- the command.", valueName: "address"), completion: .nothing)
  var words: [String] = []
  @Option(
    name: .customLong("for"),
    help: ArgumentHelp("How long the lock lasts after its last renewal, from 1s to 1h.", valueName: "time"))
  var duration = "10s"
  @Flag(help: "Give up at once if the lock is not free.") var noWait = false
  @Option(help: ArgumentHelp("Give up if the lock is not free within this time.", valueName: "time"))
  var timeout: String?
  @OptionGroup var trust: TrustOptions

  /// A holder that dies blocks all others for the whole duration, so more than this is a mistake.
  private static let longest: Duration = .seconds(3600)
  /// How long `--no-wait` tries to get an answer: enough to get past a silent node.
  private static let answerLimit: Duration = .seconds(15)

  func run() async throws {
    let command = CommandLine.arguments.drop { $0 != "--" }.dropFirst()
    guard let program = command.first, !program.isEmpty else {
      throw ConfigurationError(given: "lock", problem: "names no command", remedy: "give one after --")
    }
    let duration = try leaseDuration()
    let limit = try waitLimit()
    try await ClusterClient.run(words.dropLast(command.count), trust: trust) { client in
      let lease = Lease(
        for: duration, in: client, nodes: { await client.clientsOfEachNode() }, report: { Terminal.printError($0) })
      let status = try await Watchdog.run { watchdog in
        let holder = LockHolder(program, Array(command.dropFirst()), lease: lease, watchdog: watchdog, on: client.loop)
        return await takeTurn(as: holder, of: lease, within: limit)
      }
      // A shell goes on with its script after Ctrl-C, unless the program that it waits for dies of the signal.
      if status == Status.signal(UnixSignal.sigint.rawValue) { JobControl.endByInterrupt() }
      if status != 0 { throw ExitCode(status) }
    }
  }

  private func leaseDuration() throws(ConfigurationError) -> Duration {
    guard let time = try? Quantity.time("--for", duration, atMost: Self.longest),
      Stamp.Timer(duration: time, then: 0)?.duration == time
    else {
      throw ConfigurationError(
        given: "--for \(duration)", problem: "not a time from 1 s to 1 h, in whole milliseconds",
        remedy: "give one such as 10s; the lock is renewed for as long as the command runs")
    }
    return time
  }

  private func waitLimit() throws(ConfigurationError) -> Duration? {
    guard let timeout else { return noWait ? Self.answerLimit : nil }
    let time = try Quantity.time("--timeout", timeout, atMost: Self.longest)
    guard time > .zero, !noWait else {
      throw ConfigurationError(
        given: "--timeout \(timeout)", problem: "there is no wait to limit", remedy: "give a time above 0, or --no-wait"
      )
    }
    return time
  }

  /// Waits, runs the command, and releases the lock. Returns the exit status.
  private func takeTurn(as holder: LockHolder, of lease: Lease, within limit: Duration?) async -> Int32 {
    let hangUp: [UnixSignal] = CurrentProcess.ignoresHangUps ? [] : [.sighup]
    let signals = await UnixSignalsSequence(trapping: [.sigterm, .sigint, .sigquit, .sigusr1, .sigusr2] + hangUp)
    // Both get each signal, so that none is lost between the end of the wait and the command's start.
    let forWait = AsyncStream.makeStream(of: Int32.self)
    let forCommand = AsyncStream.makeStream(of: Int32.self)
    return await withDiscardingTaskGroup { tasks in
      tasks.addTask {
        for await signal in signals {
          forWait.continuation.yield(signal.rawValue)
          forCommand.continuation.yield(signal.rawValue)
        }
      }
      defer { tasks.cancelAll() }
      do {
        let token = try await wait(for: lease, within: limit, until: forWait.stream)
        let status = await holder.run(token: token, forwarding: forCommand.stream)
        guard let other = await lease.release(), ![Status.lost, Status.notAcquired].contains(status) else {
          return status
        }
        Terminal.printError("lost the lock before the command ended: the value has become \(other.value)")
        return Status.lost
      } catch {
        let status = self.status(afterWait: error)
        await lease.release()
        return status
      }
    }
  }

  /// Returns the fencing token.
  private func wait(for lease: Lease, within limit: Duration?, until signals: AsyncStream<Int32>) async throws -> UInt64
  {
    try await withThrowingTaskGroup(of: UInt64?.self) { [noWait] tasks in
      tasks.addTask { try await lease.acquire(waits: !noWait, within: limit) }
      tasks.addTask {
        for await number in signals { throw ExitCode(Status.signal(number)) }
        return nil
      }
      defer { tasks.cancelAll() }
      if let token = try await tasks.next() ?? nil { return token }
      Terminal.printError("did not get the lock\(timeout.map { " within \($0)" } ?? ""), so the command has not run")
      throw ExitCode(Status.notAcquired)
    }
  }

  private func status(afterWait error: any Error) -> Int32 {
    switch error {
    case let code as ExitCode: return code.rawValue
    case let error as StoreError where error.code == .noVoters:
      Terminal.printError("a lock needs voters, and this cluster has none; start its nodes with --voters")
    case let error as StoreError: error.report(asJSON: false, trust: trust)
    default: Terminal.printError("\(error)")
    }
    return Status.unavailable
  }
}
