// What somebody may have meant by an option that does not exist.
//
// ArgumentParser suggests the closest spelling, and that leads newcomers astray: for `--port` it says `--join`. So
// words that other programs use for these things have an answer here, and a spelling that is far off gets no
// suggestion.

import UnumCore

enum UnknownOption {
  /// - Parameters:
  ///   - message: ArgumentParser's message about an option that it does not know, with or without a suggestion.
  ///   - command: the first word after the program's name, which may be a subcommand.
  /// - Returns: the message with a better suggestion, or none; nil if it is about something else.
  static func explanation(for message: String, command: String?) -> String? {
    // Unknown option '--port'. Did you mean '--join'?
    let parts = message.split(separator: "'", omittingEmptySubsequences: false)
    guard parts.count >= 3, parts[0] == "Unknown option " else { return nil }
    let head = "Unknown option '\(parts[1])'"
    let word = parts[1].drop { $0 == "-" }.lowercased()
    if let meant = meant(by: word, command) { return "\(head); use \(meant)" }
    guard parts.count >= 5 else { return head }
    let proposal = parts[3].drop { $0 == "-" }
    // A third of a short word is one letter, and people do get one letter wrong.
    let isNear = distance(Array(word), Array(proposal)) <= max(1, proposal.count / 3)
    return isNear ? "\(head); did you mean --\(proposal)?" : head
  }

  /// What the word means in other programs, or as one of our variables.
  private static func meant(by word: String, _ command: String?) -> String? {
    let isPort = ["port", "p", "http", "http-port", "http-addr", "listen", "address", "addr"].contains(word)
    switch command {
    case "local": return isPort ? "--http-port <port>, the HTTP port of the first node" : nil
    case "health": return isPort ? Setting.named("http").usage : nil
    case "simulate": return nil
    default: break
    }
    if let setting = Setting.all.first(where: { variable($0) == word }) { return setting.usage }
    switch word {
    case "port", "p", "listen", "address", "addr", "host":
      return "--http :<port> for clients (\(DefaultPort.http)), --bind :<port> for gossip (\(DefaultPort.gossip)), or "
        + "--join <host> for members to join"
    case "http-port": return Setting.named("http").usage
    case "gossip", "gossip-port", "udp", "udp-port", "bind-port": return Setting.named("bind").usage
    case "seed", "seeds", "peer", "peers", "members", "nodes", "retry-join": return Setting.named("join").usage
    case "node", "id", "hostname": return Setting.named("name").usage
    case "v", "verbose", "debug", "quiet", "q": return Setting.logLevel.usage
    default: return nil
    }
  }

  /// A setting's variable, spelled like an option.
  private static func variable(_ setting: Setting) -> String {
    String(setting.variable.lowercased().map { $0 == "_" ? "-" : $0 })
  }

  /// How many letters must be added, removed, changed or swapped with the next one to get from one word to the other.
  private static func distance(_ one: [Character], _ other: [Character]) -> Int {
    var rows = [Array(0...other.count)]
    for i in one.indices {
      var row = [i + 1]
      for j in other.indices {
        let changed = rows[i][j] + (one[i] == other[j] ? 0 : 1)
        var least = min(changed, rows[i][j + 1] + 1, row[j] + 1)
        if i > 0, j > 0, one[i] == other[j - 1], one[i - 1] == other[j] { least = min(least, rows[i - 1][j - 1] + 1) }
        row.append(least)
      }
      rows.append(row)
    }
    return rows[one.count][other.count]
  }
}
