// `unum watch`: prints each new value, keeps it in a file, or passes it to a command, as soon as any node has it.

import ArgumentParser
import NIOConcurrencyHelpers
import UnixSignals
import UnumClient

struct WatchCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Print the value and each new one, or act on them.",
    discussion: """
      It follows all addresses at once, and warns on standard error while the value may be stale. If the cluster has \
      lost a write, or has started over, the watch goes back to its value after five seconds.

      The command of --exec gets UNUM_VALUE, UNUM_GENERATION, and in UNUM_PREVIOUS the value of its last run that \
      succeeded. One runs at a time, always with the newest value, and a run that fails is tried again. With --exec or \
      --file, the value is not printed.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Option(help: ArgumentHelp("Follow only this bit, from 0 to 63; the value is then 0 or 1.", valueName: "number"))
  var bit: String?
  @OptionGroup var options: ClientOptions
  @Option(
    help: ArgumentHelp("Keep the value in this file, replaced atomically.", valueName: "file"), completion: .file())
  var file: String?
  @Option(help: ArgumentHelp("How long one run of the command may take; 60s if unset.", valueName: "time"))
  var timeout: String?
  // Declared only for the help: `ExternalCommand.after` reads these words.
  @Option(
    parsing: .remaining,
    help: ArgumentHelp(
      "Run the rest of the line at the start, and whenever the value changes.", valueName: "command"))
  var exec: [String] = []

  /// How often the file is checked and zombies are reaped. That takes only a few system calls.
  private static let upkeepInterval: Duration = .seconds(1)

  /// Whether the words after this one belong to the user's command.
  static func beginsCommand(_ word: String) -> Bool { word == "--exec" || word.hasPrefix("--exec=") }

  func run() async throws {
    let bit = try bit.map(BitNotation.number)
    try await options.withClient(addresses) { client in
      let supervisor = Supervisor(on: client.loop)
      let command = try command(under: supervisor)
      let file = try file.map { try ValueFile($0, isOnlyOutput: command == nil) }
      guard command != nil || file != nil else { return try await printValues(of: client, bit: bit) }
      guard !options.json else {
        throw ConfigurationError(given: "--json", problem: "--exec and --file print nothing", remedy: "leave it out")
      }
      try await withTaskExecutorPreference(EventLoopExecutor(client.loop)) {
        try await act(on: client, bit: bit, keeping: file, running: command, under: supervisor)
      }
    }
  }

  private func command(under supervisor: Supervisor) throws(ConfigurationError) -> ExecRunner? {
    guard let command = ExternalCommand.after(Self.beginsCommand) else {
      if CurrentProcess.arguments.contains(where: Self.beginsCommand) {
        throw ConfigurationError(given: "--exec", problem: "names no command", remedy: "give one after it")
      }
      guard let timeout else { return nil }
      throw ConfigurationError(given: "--timeout \(timeout)", problem: "there is no command", remedy: "add --exec")
    }
    // There is always a limit, because a run that hangs would hold up all later values.
    let limit = try OptionValue(timeout ?? "60s", of: "--timeout").time(in: .milliseconds(1)...Duration.seconds(86_400))
    return ExecRunner(command, timeout: limit, supervisor: supervisor)
  }

  private func printValues(of client: ClusterClient, bit: Int?) async throws {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      // PID 1 of a container ignores the signals that it does not trap.
      if CurrentProcess.identifier == 1 {
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        tasks.addTask { for await _ in signals { return } }
      }
      // Stop when the reader closes the pipe, as `head` does.
      tasks.addTask {
        try await follow(client, bit: bit) { stamp in
          let goesOn = try Terminal.answer(options.line(stamp, stamp))
          await Self.reportReady()
          return goesOn
        }
      }
      defer { tasks.cancelAll() }
      try await tasks.next()
    }
  }

  /// Updates the file and runs the command until a signal arrives. Always traps signals: PID 1 ignores untrapped ones.
  private func act(
    on client: ClusterClient, bit: Int?, keeping file: ValueFile?, running command: ExecRunner?,
    under supervisor: Supervisor
  ) async throws {
    let health = WatchHealth(file: file, command: command)
    let hangUp: [UnixSignal] = CurrentProcess.ignoresHangUps ? [] : [.sighup]
    let signals = await UnixSignalsSequence(trapping: [.sigterm, .sigint, .sigquit] + hangUp)
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        for await signal in signals { return supervisor.stop(with: signal) }
      }
      tasks.addTask {
        try await follow(client, bit: bit, health: health) { stamp in
          // The file comes first, so that the command may read it.
          let isWritten = try file?.write(stamp.value) == true
          if let command { command.take(stamp) } else if isWritten { await Self.reportReady() }
          return true
        }
      }
      tasks.addTask {
        while true {
          try await Task.sleep(for: Self.upkeepInterval)
          ProcessSpawner.shared.reapOrphans()
          guard try file?.repair() == true else { continue }
          if let command { command.repeatRun() } else { await Self.reportReady() }
        }
      }
      if let manager = SystemdNotifier.current { tasks.addTask { try await health.reportStatus(to: manager) } }
      if let command { tasks.addTask { try await command.run(afterSuccess: Self.reportReady) } }
      defer { tasks.cancelAll() }
      try await tasks.next()
    }
  }

  private static let hasReportedReady = NIOLockedValueBox(false)

  /// Tells systemd, once, that the watch has acted on the value. Units that are ordered after it start then.
  private static func reportReady() async {
    guard !hasReportedReady.exchange(true) else { return }
    await SystemdNotifier.current?.send("READY=1", makeLogger(LogSettings()))
  }

  /// Passes on each stamp, until `take` returns false.
  /// With a `bit`, only the changes of that bit are passed on, as stamps whose value is 0 or 1.
  private func follow(
    _ client: ClusterClient, bit: Int?, health: WatchHealth? = nil,
    _ take: (Stamp) async throws -> Bool
  ) async throws {
    var previous: Int64?
    var watch = client.watchWithWarnings()
    watch.failureReport = { health?.failureReport }
    for try await event in watch {
      switch event {
      case .value(let stamp):
        let shown = bit.map { Stamp(generation: stamp.generation, value: (stamp.value >> $0) & 1) } ?? stamp
        guard bit == nil || shown.value != previous else { continue }
        previous = shown.value
        guard try await take(shown) else { return }
      case .recovered: Terminal.printError(ValueWatch.recovery, level: .notice)
      case .warning(let warning): Terminal.printError(warning.description)
      }
    }
  }
}
