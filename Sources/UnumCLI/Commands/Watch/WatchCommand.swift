// `unum watch`: prints each new value, keeps it in a file, or passes it to a command, as soon as any node has it.

import ArgumentParser
import NIOConcurrencyHelpers
import SystemPackage
import UnixSignals
import UnumClient

struct WatchCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Print the value and each new one, or act on them.",
    discussion: """
      Follows all addresses at once, and warns on standard error while the value may be stale. If the cluster loses a \
      write or starts over, the watch keeps its value until a later write, and warns after five seconds.

      The --exec command gets UNUM_VALUE, UNUM_GENERATION and UNUM_PREVIOUS (the value of its last successful run). \
      Runs never overlap, and each gets the newest value. A failed run is retried.

      With --exec or --file, the value is not printed, and only a usage error or a signal ends the watch. After any \
      other error, it reports the cause, keeps the last value and retries.

      \(ClientOptions.commonHelp)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Option(help: ArgumentHelp("Follow only this bit, from 0 to 63; the value is then 0 or 1.", valueName: "number"))
  var bit: String?
  @Option(help: "The name of this watch, for a node's --expect-watch.", completion: .nothing)
  var name: String?
  @OptionGroup var options: ClientOptions
  @OptionGroup var trust: TrustOptions
  @Option(
    help: ArgumentHelp("Keep the value in this file, replaced atomically.", valueName: "file"), completion: .file())
  var file: String?
  @Option(help: ArgumentHelp("How long one run of the command may take; 60s if unset.", valueName: "time"))
  var timeout: String?
  // Declared only for the help: `ExternalCommand.after` reads these words.
  @Option(
    parsing: .remaining,
    help: ArgumentHelp(
      "Run this command at the start and on each change; must be the last option.", valueName: "command"))
  var exec: [String] = []

  /// How often the file is checked and zombies are reaped. That takes only a few system calls.
  private static let upkeepInterval: Duration = .seconds(1)
  /// How often to check that the output's pipe has a reader: as often as `tail -f` does. Each check is a wake-up.
  private static let pipeCheckInterval: Duration = .seconds(1)
  /// The range of `--timeout`: from a millisecond to a day.
  private static let allowedTimeouts = Duration.milliseconds(1)...Duration.seconds(86_400)

  /// Whether the words after this one belong to the user's command.
  static func beginsCommand(_ word: String) -> Bool { word == "--exec" || word.hasPrefix("--exec=") }

  func run() async throws {
    let bit = try bit.map(BitNotation.number)
    try checkName()
    try Self.refuseSeparator()
    // Check only the options here. Secret files and the local node may still be missing, and appear a moment later.
    let clientVariables = CurrentProcess.variables.filter { Setting.Client.variables.contains($0.key) }
    let givenTarget = Target(addresses, flags: trust, environment: clientVariables, unitFiles: [])
    let client = try ClientSetup(givenTarget, loadsSecrets: false).client
    try givenTarget.checkFileOptions(for: client)
    let supervisor = Supervisor(on: client.loop)
    let command = try makeRunner(under: supervisor)
    let file = try file.map(ValueFile.init)
    if command == nil, file == nil {
      let setup = try ClientSetup(Target(addresses, flags: trust))
      return try await setup.runCommand { _ in try await printValues(of: setup, bit: bit) }
    }
    guard !options.json else {
      throw ConfigurationError(given: "--json", problem: "--exec and --file print nothing", remedy: "leave it out")
    }
    try await withTaskExecutorPreference(EventLoopExecutor(client.loop)) {
      try await applyValues(bit: bit, keeping: file, running: command, under: supervisor)
    }
  }

  /// Refuses a command after `--`, as `unum lock` takes it. The command's words would become addresses.
  private static func refuseSeparator() throws(ConfigurationError) {
    let ownArguments = CurrentProcess.arguments.prefix { !beginsCommand($0) }
    guard ownArguments.contains("--") else { return }
    throw ConfigurationError(
      given: "--", problem: "unum watch takes no command after it", remedy: "write --exec in its place")
  }

  /// Refuses a name that no node could expect, such as `a,b` or `none`, which `--expect-watch` reads as lists.
  private func checkName() throws(ConfigurationError) {
    guard let name else { return }
    let option = OptionValue(name, of: "--name")
    guard try option.watchNames() == [name] else {
      throw option.error(
        "no node can expect this name", remedy: "give one name other than none, without commas or spaces around it")
    }
  }

  private func makeRunner(under supervisor: Supervisor) throws(ConfigurationError) -> ExecRunner? {
    guard let command = ExternalCommand.after(Self.beginsCommand) else {
      if CurrentProcess.arguments.contains(where: Self.beginsCommand) {
        throw ConfigurationError(given: "--exec", problem: "names no command", remedy: "give one after it")
      }
      if let timeout {
        throw ConfigurationError(given: "--timeout \(timeout)", problem: "there is no command", remedy: "add --exec")
      }
      return nil
    }
    // There is always a limit, because a run that hangs would hold up all later values.
    let limit = try OptionValue(timeout ?? "60s", of: "--timeout").time(in: Self.allowedTimeouts)
    return ExecRunner(command, timeout: limit, hasFile: file != nil, supervisor: supervisor)
  }

  private func printValues(of setup: ClientSetup, bit: Int?) async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      if FileDescriptor.standardOutput.isPipe { tasks.addTask { try await Self.waitForBrokenPipe() } }
      // PID 1 of a container ignores the signals that it does not trap.
      if CurrentProcess.identifier == 1 {
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        tasks.addTask {
          // The first signal ends this task, and with it the group.
          for await _ in signals { return }
        }
      }
      tasks.addTask { try await printEachEvent(of: setup, bit: bit) }
      defer { tasks.cancelAll() }
      try await tasks.next()
    }
  }

  private func printEachEvent(of setup: ClientSetup, bit: Int?) async throws {
    var previous: Int64?
    var watch = setup.client.watchWithWarnings()
    watch.name = name
    let pipeMonitor = NIOLockedValueBox(PipeMonitor(of: .standardOutput, at: .now))
    watch.isReaderWorking = {
      let isStalled = pipeMonitor.withLockedValue { $0.checkForStall(at: .now) }
      return WatchHealth.hasSucceeded && !isStalled
    }
    for try await event in watch {
      if let warning = await setup.warning(in: event) { Terminal.printError(warning) }
      if event == .recovered { Terminal.printError(ValueWatch.recovery, level: .notice) }
      guard case .value(let wholeStamp) = event else { continue }
      let stamp = wholeStamp.narrowed(to: bit)
      let isBitUnchanged = bit != nil && stamp.value == previous
      if isBitUnchanged { continue }
      previous = stamp.value
      let line = options.line(valueOf: stamp, orJSONOf: stamp)
      // Stop when the reader closes the pipe, as `head` does.
      let isOutputOpen = try Terminal.printResult(line)
      guard isOutputOpen else { return }
      pipeMonitor.withLockedValue { $0.linePrinted(line) }
      await WatchHealth.reportSuccess()
    }
  }

  /// Returns once standard output has no reader. A write would show that too, but the next value may be days away.
  private static func waitForBrokenPipe() async throws {
    repeat {
      try await Task.sleep(for: pipeCheckInterval)
    } while !FileDescriptor.standardOutput.isBrokenPipe
  }

  /// Updates the file and runs the command until a signal arrives. Always traps signals: PID 1 ignores untrapped ones.
  private func applyValues(
    bit: Int?, keeping file: ValueFile?, running command: ExecRunner?, under supervisor: Supervisor
  ) async throws {
    let applier = ValueApplier(bit: bit, file: file, command: command)
    let watch = PersistentWatch(addresses, name: name, trust: trust, reporting: applier.appliedStamp)
    let health = WatchHealth(watch: watch, file: file, command: command)
    var trapped: [UnixSignal] = [.sigterm, .sigint, .sigquit]
    if !CurrentProcess.ignoresHangUps { trapped.append(.sighup) }
    let signals = await UnixSignalsSequence(trapping: trapped)
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        // The first signal ends this task, and with it the group.
        for await signal in signals {
          supervisor.setStopSignal(signal)
          return
        }
      }
      tasks.addTask { try await watch.run(failureReport: health.failureReport) { await applier.stampReceived($0) } }
      tasks.addTask { try await Self.runUpkeep(of: applier) }
      if let manager = SystemdNotifier.current {
        tasks.addTask { try await health.reportStatus(to: manager) }
      }
      if let command {
        tasks.addTask { await applier.run(command) }
      }
      defer { tasks.cancelAll() }
      try await tasks.next()
    }
  }

  /// Reaps zombies and repairs the file regularly, until the task is cancelled.
  private static func runUpkeep(of applier: ValueApplier) async throws {
    while true {
      try await Task.sleep(for: upkeepInterval)
      ProcessSpawner.shared.reapOrphans()
      await applier.checkFile()
    }
  }
}
