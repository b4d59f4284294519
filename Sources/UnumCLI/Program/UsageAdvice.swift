// Error messages for a command or an option that does not exist.
//
// ArgumentParser suggests the closest spelling of an option, however far that is: `--join` for `--token`. Here its
// suggestion stays only for a likely typo, and options that are common in other programs get their own advice.

import ArgumentParser
import Unum

enum UsageAdvice {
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
    guard let unknown = options.first(where: { message.hasPrefix("Unknown option '\($0)'") }) else {
      return "\(message) (see unum help \(command))"
    }
    let suggestion = message.split(separator: "'").dropFirst(3).first
    let isTypo = suggestion.map { $0.difference(from: unknown).count <= typoEdits || $0.hasPrefix(unknown) } ?? false
    let advice = replacement(for: String(unknown.drop { $0 == "-" }), in: command).map { "; use \($0)" }
    let text = advice == nil && isTypo ? message : "Unknown option '\(unknown)'\(advice ?? "")"
    return "\(text) (see unum help \(command))"
  }

  /// How many characters a typo inserts and removes: enough for one wrong letter, or for two that are swapped.
  private static let typoEdits = 2

  private static func replacement(for word: String, in command: String) -> String? {
    let isClient = !["serve", "local", "keygen"].contains(command)
    return switch word {
    case "token" where isClient || command == "serve", "tokens" where isClient || command == "serve":
      "--token-file <file>"
    case "tls" where command == "serve", "ssl" where command == "serve": Setting.named("https").usage
    case "tls" where isClient, "ssl" where isClient, "https" where isClient: "an address that begins with https://"
    case "port", "p", "http-port", "listen", "address", "addr", "host", "url", "http": addressAdvice(for: command)
    default: command == "serve" ? Setting.called(word)?.usage : nil
    }
  }

  private static func addressAdvice(for command: String) -> String? {
    switch command {
    case "serve":
      "--http :<port> for clients (\(DefaultPort.http)), --bind :<port> for gossip (\(DefaultPort.gossip)), or "
        + "--join <host> for members to join"
    case "local": "--http-port <port>, the HTTP port of the first node"
    case "keygen": nil
    default: "an argument such as 127.0.0.1:\(DefaultPort.http) to name a node"
    }
  }
}
