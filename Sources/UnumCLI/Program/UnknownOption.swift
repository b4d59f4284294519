// What somebody may have meant by an option that does not exist.
//
// ArgumentParser suggests the closest spelling, which misleads newcomers: for `--port` it says `--join`. So
// words that other programs use for these things have an answer here, and a spelling that is far off gets no
// suggestion.

import ArgumentParser
import Unum

enum UnknownOption {
  /// Refuses options among words that ArgumentParser has passed on unchecked. A negative number is not an option.
  static func refuseAny(in words: [String]) throws {
    guard let word = words.first(where: { $0.hasPrefix("-") && $0.drop { $0 == "-" }.first?.isLetter == true }) else {
      return
    }
    throw ValidationError("Unknown option '\(word.prefix { $0 != "=" })'")
  }

  /// - Parameter message: ArgumentParser's message about an option that it does not know, with or without a suggestion.
  /// - Returns: the message with a better suggestion, or none; nil if it is about something else.
  static func explanation(for message: String, command: SubcommandDescriptor) -> String? {
    // Unknown option '--port'. Did you mean '--join'?
    let parts = message.split(separator: "'", omittingEmptySubsequences: false)
    guard parts.count >= 3, parts[0] == "Unknown option " else { return nil }
    let head = "Unknown option '\(parts[1])'"
    let word = parts[1].drop { $0 == "-" }.lowercased()
    if let meant = meant(by: word, command) { return "\(head); use \(meant)" }
    return Spelling.nearest(to: word, among: command.options).map { "\(head); did you mean --\($0)?" } ?? head
  }

  /// The node's setting that other programs, or our own variable, call by this word.
  static func setting(called word: String) -> Setting? {
    switch word {
    case "http-port": Setting.named("http")
    case "gossip", "gossip-port", "udp", "udp-port", "bind-port": Setting.named("bind")
    case "seed", "seeds", "peer", "peers", "members", "nodes", "retry-join": Setting.named("join")
    case "node", "id", "hostname": Setting.named("name")
    case "v", "verbose", "debug", "quiet", "q": Setting.logLevel
    default: Setting.all.first { spelledAsOption($0.variable) == word }
    }
  }

  /// `log-level` for `LOG_LEVEL`.
  static func spelledAsOption(_ variable: some StringProtocol) -> String {
    String(variable.lowercased().map { $0 == "_" ? "-" : $0 })
  }

  /// What the word means in other programs, if this command has such a thing.
  private static func meant(by word: String, _ command: SubcommandDescriptor) -> String? {
    if let setting = setting(called: word), command.options.contains(setting.name) { return setting.usage }
    guard ["port", "p", "http", "http-port", "http-addr", "listen", "address", "addr", "host", "url"].contains(word)
    else { return nil }
    switch command.name {
    case "local": return "--http-port <port>, the HTTP port of the first node"
    case "health": return Setting.named("http").usage
    case "serve":
      return "--http :<port> for clients (\(DefaultPort.http)), --bind :<port> for gossip (\(DefaultPort.gossip)), or "
        + "--join <host> for members to join"
    default: return command.takesAddresses ? "an argument such as 127.0.0.1:\(DefaultPort.http) to name a node" : nil
    }
  }
}
