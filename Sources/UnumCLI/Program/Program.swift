// The entry point, and the mapping from errors to exit statuses.
//
// ArgumentParser's own entry point reports a wrong option in three or four lines. Here every error is one line that
// says what is wrong, with which value, and what to do, so a log that shows one line per event shows all of it.

import ArgumentParser
import NIOConcurrencyHelpers
import Unum
import UnumClient
import UnumText

@main
enum Program {
  /// The status of a failure that is not the options' fault, such as a port in use.
  private static let failureStatus: Int32 = 1
  /// `EX_USAGE` of sysexits: the options are wrong, and starting again will not help.
  private static let usageStatus: Int32 = 64
  /// `EX_DATAERR`: the file with the value cannot be used.
  private static let dataStatus: Int32 = 65

  static func main() async {
    CurrentProcess.limitMemoryArenas()
    CurrentProcess.occupyStandardDescriptors()
    CurrentProcess.ignoreBrokenPipes()
    Terminal.logFormat.withLockedValue { $0 = logFormat }
    // The arguments may have to be read from /proc. If it is not mounted, running on would ignore all options, even
    // `--token-file`.
    guard !CurrentProcess.arguments.isEmpty else {
      Terminal.printError("cannot read the command line; mount /proc")
      CurrentProcess.end(failureStatus)
    }
    do {
      try UsageAdvice.refuseUnknownCommand(in: CurrentProcess.arguments.dropFirst())
      try refuseTooManyArguments()
      let command = try parse(ownArguments)
      try RepeatedOption.refuseAny(in: CurrentProcess.arguments.dropFirst())
      if command is LockCommand || command is WatchCommand { try prepareForChildren() }
      // Commands that run nodes warn in their log, which may be JSON.
      let runsNodes = command is ServeCommand || command is LocalCommand
      if !runsNodes {
        for warning in UnknownVariables.clientWarnings { Terminal.printError(warning) }
      }
      try await runAndExit(command, hasLog: runsNodes || command is WatchCommand)
    } catch {
      // Print the log before the error that ended the process, to keep their order.
      flushLog()
      let status = report(error)
      CurrentProcess.end(status)
    }
  }

  /// The log's format if the command runs nodes, and otherwise text. We cannot rely on the parser for it, because the
  /// parser's own errors need it too.
  private static var logFormat: LogFormat {
    let arguments = CurrentProcess.arguments.dropFirst()
    let firstWord = arguments.first ?? "serve"
    let runsNodes = firstWord == "serve" || firstWord == "local" || firstWord.hasPrefix("-")
    guard runsNodes else { return .text }
    let words = arguments.flatMap { $0.split(separator: "=", maxSplits: 1) }.map(String.init)
    let flagValue = words.drop { $0 != Setting.logFormat.flag }.dropFirst().first
    let given = OptionSources.ofProcess([Setting.logFormat.name: flagValue]).given(.logFormat)
    return (try? given?.choice(of: LogFormat.self)) ?? .text
  }

  /// Runs the command, and ends the process unless it throws. Connections that are still opening do not delay the exit.
  /// A return to the main actor would start one more thread, and so would the flush of a log that was never used.
  @concurrent
  private static func runAndExit(_ command: sending any ParsableCommand, hasLog: Bool) async throws {
    var command = command
    if var command = command as? any AsyncParsableCommand {
      try await command.run()
    } else {
      try command.run()
    }
    if hasLog { flushLog() }
    CurrentProcess.end(0)
  }

  /// Refuses far more words than a command takes addresses, because ArgumentParser would need minutes for them.
  private static func refuseTooManyArguments() throws(ConfigurationError) {
    let limit = ClusterClient.maximumAddresses
    guard ownArguments.count > 2 * limit else { return }
    throw ConfigurationError(
      given: "\(ownArguments.count) arguments", problem: "that is more than the limit of \(limit) addresses",
      remedy: "give a few nodes of the cluster")
  }

  /// Parses the arguments. It tries the named subcommand directly, which is quicker: `RootCommand` would first build
  /// all options of its default subcommand, `serve`. Help and errors are left to `RootCommand`, so that they show the
  /// program's name.
  private static func parse(_ arguments: [String]) throws -> any ParsableCommand {
    let subcommands = RootCommand.configuration.subcommands
    if let subcommand = subcommands.first(where: { $0.configuration.commandName == arguments.first }) {
      let command = try? subcommand.parseAsRoot(Array(arguments.dropFirst()))
      // A request for help is parsed as a command of another type.
      if let command, type(of: command) == subcommand { return command }
    }
    return try RootCommand.parseAsRoot(arguments)
  }

  private static func prepareForChildren() throws {
    // The spawner must be created on the main thread, before any socket is open.
    _ = ProcessSpawner.shared
    let userCommand = ExternalCommand.after { LockCommand.beginsCommand($0) || WatchCommand.beginsCommand($0) }
    if userCommand == nil || ProcessStatus.isAvailable { return }
    Terminal.printError(
      "/proc shows another PID namespace, so the command's processes cannot be followed; remount /proc")
    throw ExitCode(failureStatus)
  }

  /// The arguments that precede the user's command. That command may have thousands of arguments, which would take
  /// ArgumentParser seconds to parse.
  private static var ownArguments: [String] {
    let arguments = CurrentProcess.arguments.dropFirst()
    return switch arguments.first {
    case "lock": Array(arguments.prefix { !LockCommand.beginsCommand($0) })
    case "watch": Array(arguments.prefix { !WatchCommand.beginsCommand($0) })
    default: Array(arguments)
    }
  }

  /// Prints the error, and returns its exit status.
  private static func report(_ error: any Error) -> Int32 {
    // Code that throws a bare status has already printed the outcome.
    if let code = error as? ExitCode { return code.rawValue }
    // ArgumentParser also throws for `--help` and `--version`.
    if RootCommand.exitCode(for: error) == .success {
      Terminal.printLine(Completions.amended(RootCommand.message(for: error)))
      return 0
    }
    let failure = failure(for: error)
    Terminal.printError(failure.detail)
    // The arguments may be the fault, so we cannot rely on the parser for this flag.
    if ownArguments.contains("--json") { Terminal.printLine(JSON.text(merging: failure, failedVerdict)) }
    return failure.exitCode.rawValue
  }

  /// The field that a script tests. It must be there after any failure.
  private static var failedVerdict: [String: Bool] {
    switch ownArguments.first {
    case "status": ["healthy": false]
    case "health": ["passed": false]
    default: [:]
    }
  }

  private static func failure(for error: any Error) -> CommandError {
    switch error {
    case let failure as CommandError: return failure
    case let error as ConfigurationError: return failure(error.description, status: usageStatus)
    case let error as StartError:
      let detail = error.description { Setting.of($0).fullName }
      if error.cause == .configuration { return failure(detail, status: usageStatus) }
      return failure(detail, status: error.cause == .data ? dataStatus : failureStatus)
    case is LocalPortInUseError, is OutputError, is UnusableSecretError:
      return failure(String(describing: error), status: failureStatus)
    default: return parserFailure(error)
    }
  }

  private static func parserFailure(_ error: any Error) -> CommandError {
    let code = RootCommand.exitCode(for: error)
    let firstLine = RootCommand.message(for: error).split(separator: "\n").first.map(String.init)
    var line = firstLine ?? String(describing: error)
    if code == .validationFailure {
      line = UsageAdvice.line(for: line, arguments: CurrentProcess.arguments.dropFirst())
    }
    return failure(line, status: code.rawValue)
  }

  private static func failure(_ detail: String, status: Int32) -> CommandError {
    CommandError(exitCode: ExitCode(status), reason: status == usageStatus ? "usage" : "failed", detail: detail)
  }
}

struct RootCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "unum",
    abstract: "Many nodes, one value: a database that gossips one integer.",
    discussion: "Try `unum local --nodes 5`. Without a subcommand, `unum` means `unum serve`.",
    version: UnumNode.version,
    subcommands: [
      ServeCommand.self, LocalCommand.self, GetCommand.self, SetCommand.self, AddCommand.self, WatchCommand.self,
      LockCommand.self, StatusCommand.self, MembersCommand.self, HistoryCommand.self, KeygenCommand.self,
      HealthCommand.self,
    ],
    defaultSubcommand: ServeCommand.self)
}
