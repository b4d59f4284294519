// Error messages for a command or an option that does not exist.
//
// ArgumentParser suggests the closest spelling of an option, even a far-fetched one such as `--join` for `--token`.
// Here its suggestion stays only for a likely typo, and options that are common in other programs get their own advice.

import ArgumentParser
import Unum

enum UsageAdvice {
  private static var commands: [String] {
    RootCommand.configuration.subcommands.compactMap { $0.configuration.commandName }
  }

  /// Refuses an unknown subcommand, which ArgumentParser would take for an argument of `serve`.
  static func refuseUnknownCommand(in arguments: some Collection<String>) throws(ConfigurationError) {
    guard let word = arguments.first(where: { $0 != "help" }) else { return }
    if word.hasPrefix("-") || commands.contains(word) { return }
    throw ConfigurationError(
      given: word, problem: "no such command", remedy: "use one of \(commands.joined(separator: ", ")), or --version")
  }

  /// The line to print: ArgumentParser's message or our advice for a common option, and where to find help.
  static func line(for message: String, arguments: some Collection<String>) -> String {
    let command = commands.first { $0 == arguments.first } ?? "serve"
    let text = improved(message, arguments: arguments, command: command)
    return "\(text) (see unum help \(command))"
  }

  /// For an unknown option, gives our own advice, or else ArgumentParser's suggestion if that is plausible.
  private static func improved(_ message: String, arguments: some Collection<String>, command: String) -> String {
    let options = arguments.map { argument in argument.prefix { $0 != "=" } }
    guard let unknown = options.first(where: { message.hasPrefix("Unknown option '\($0)'") }) else { return message }
    let name = String(unknown.drop { $0 == "-" })
    if let advice = replacement(for: name, in: command) { return "Unknown option '\(unknown)'; use \(advice)" }
    if hasPlausibleSuggestion(message, for: unknown) { return message }
    return "Unknown option '\(unknown)'"
  }

  /// Whether the unknown option is a typo or an abbreviation of the option that the message suggests.
  private static func hasPlausibleSuggestion(_ message: String, for unknown: Substring) -> Bool {
    // In "Unknown option '--jion'. Did you mean '--join'?", the suggestion follows the third quote.
    guard let suggestion = message.split(separator: "'").dropFirst(3).first else { return false }
    let isTypo = suggestion.difference(from: unknown).count <= maximumTypoEdits
    return isTypo || suggestion.hasPrefix(unknown)
  }

  /// How many characters a typo inserts and removes: enough for one wrong letter, or for two that are swapped.
  private static let maximumTypoEdits = 2

  private static func replacement(for word: String, in command: String) -> String? {
    let isClient = !["serve", "local", "keygen"].contains(command)
    let isServe = command == "serve"
    switch word {
    case "token", "tokens":
      if isServe || isClient { return "--token-file <file>" }
    case "tls", "ssl", "https":
      if isServe { return Setting.https.usage }
      if isClient { return "an address that begins with https://" }
    case "port", "p", "http-port", "listen", "address", "addr", "host", "url", "http":
      return addressAdvice(for: command)
    default:
      if isServe { return Setting.called(word)?.usage }
    }
    return nil
  }

  private static func addressAdvice(for command: String) -> String? {
    switch command {
    case "serve":
      "--http :<port> for clients (\(DefaultPort.http)), --bind :<port> for gossip (\(DefaultPort.gossip)), or "
        + "--join <host> for members to join"
    case "local": "--http <ip:port>, the HTTP address of the first node"
    case "keygen": nil
    default: "an argument such as 127.0.0.1:\(DefaultPort.http) to name a node"
    }
  }
}
