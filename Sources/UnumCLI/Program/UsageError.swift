// Error messages for a command or an option that does not exist.
//
// ArgumentParser suggests the closest spelling of an option, and that is usually right. But it answers `--port` with
// `--join`, so a few options that are common in other programs get their own advice here.

import ArgumentParser
import Unum

enum UsageError {
  private static var commands: [String] {
    RootCommand.configuration.subcommands.compactMap { $0.configuration.commandName }
  }

  /// Refuses an unknown subcommand, which ArgumentParser would take for an argument of `serve`.
  static func refuseUnknownCommand(in arguments: some Collection<String>) throws(ConfigurationError) {
    guard let word = arguments.first(where: { $0 != "help" }), !word.hasPrefix("-"), !commands.contains(word) else {
      return
    }
    throw ConfigurationError(
      given: word, problem: "no such command", remedy: "give --version, or one of \(commands.joined(separator: ", "))")
  }

  /// The line to print: ArgumentParser's message or our advice for a common option, and where to find help.
  static func line(for message: String, arguments: some Collection<String>) -> String {
    let command = arguments.first.flatMap { commands.contains($0) ? $0 : nil } ?? "serve"
    let options = arguments.map { $0.prefix { $0 != "=" } }
    let unknown = options.first { message.hasPrefix("Unknown option '\($0)'") }
    let advice = unknown.flatMap { option in
      replacement(for: String(option.drop { $0 == "-" }), in: command).map { "Unknown option '\(option)'; use \($0)" }
    }
    return "\(advice ?? message) (see unum help \(command))"
  }

  private static func replacement(for word: String, in command: String) -> String? {
    guard ["port", "p", "http-port", "listen", "address", "addr", "host", "url"].contains(word) else {
      return command == "serve" ? Setting.called(word)?.usage : nil
    }
    return switch command {
    case "serve":
      "--http :<port> for clients (\(DefaultPort.http)), --bind :<port> for gossip (\(DefaultPort.gossip)), or "
        + "--join <host> for members to join"
    case "local": "--http-port <port>, the HTTP port of the first node"
    case "health": Setting.named("http").usage
    case "keygen": nil
    default: "an argument such as 127.0.0.1:\(DefaultPort.http) to name a node"
    }
  }
}
