// The entry point, and the mapping from errors to exit statuses.
//
// ArgumentParser's own entry point reports a wrong option in three or four lines. Here every error is one line that
// says what is wrong, with which value, and what to do, so a log that shows one line per event shows all of it.

import ArgumentParser
import Unum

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
    // The arguments may have to be read from /proc. If it is not mounted, running on would ignore all options, even
    // `--token-file`.
    guard !CurrentProcess.arguments.isEmpty else {
      Terminal.printError("cannot read the command line; mount /proc")
      CurrentProcess.end(failureStatus)
    }
    do {
      try UsageAdvice.refuseUnknownCommand(in: CurrentProcess.arguments.dropFirst())
      var command = try parse(ownArguments)
      try RepeatedOption.refuseAny(in: CurrentProcess.arguments.dropFirst())
      if command is LockCommand || command is WatchCommand { try prepareForChildren() }
      // Commands that run nodes warn in their log, which may be JSON.
      let runsNodes = command is ServeCommand || command is LocalCommand
      if !runsNodes {
        for warning in UnknownVariables.clientWarnings { Terminal.printError(warning) }
      }
      if var command = command as? any AsyncParsableCommand {
        try await command.run()
      } else {
        try command.run()
      }
      flushLog()
    } catch {
      // Print the log before the error that ended the process, to keep their order.
      flushLog()
      let status = report(error)
      CurrentProcess.end(status)
    }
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
    switch error {
    case let error as ConfigurationError:
      Terminal.printError(error.description)
      return usageStatus
    case let error as StartError:
      Terminal.printError(error.description { Setting.of($0).fullName })
      return error.cause == .data ? dataStatus : failureStatus
    case is LocalPortInUseError, is OutputError, is UnusableSecretError:
      Terminal.printError(String(describing: error))
      return failureStatus
    case let code as ExitCode:
      // Code that throws a bare status has already printed the reason.
      return code.rawValue
    default:
      return reportParserError(error)
    }
  }

  /// Prints ArgumentParser's error and returns its status. ArgumentParser also throws for `--help` and `--version`,
  /// whose texts go to standard output.
  private static func reportParserError(_ error: any Error) -> Int32 {
    let code = RootCommand.exitCode(for: error)
    let message = RootCommand.message(for: error)
    if code == .success {
      Terminal.printLine(Completions.amended(message))
    } else {
      let firstLine = message.split(separator: "\n").first.map(String.init)
      var line = firstLine ?? String(describing: error)
      if code == .validationFailure {
        line = UsageAdvice.line(for: line, arguments: CurrentProcess.arguments.dropFirst())
      }
      Terminal.printError(line)
    }
    return code.rawValue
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
      LockCommand.self, StatusCommand.self, MembersCommand.self, HistoryCommand.self,
      TraceCommand.self, KeygenCommand.self, HealthCommand.self,
    ],
    defaultSubcommand: ServeCommand.self)
}
