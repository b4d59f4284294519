// Refuses numbers, durations and clock times among the addresses.
//
// A command needs only one address that works. So `unum set 1 30m node1` would succeed, and set the value for good.

import UnumClient

enum StrayWords {
  /// Units that people write, but that Unum's options do not take.
  private static let otherUnits: Set = [
    "sec", "secs", "second", "seconds", "min", "mins", "minute", "minutes", "hr", "hrs", "hour", "hours", "day", "days",
    "w", "week", "weeks",
  ]
  /// Up to ten years. A longer "duration" is more likely a container's hexadecimal name that ends in `d`.
  private static let plausibleTimes = Duration.zero...Duration.seconds(10 * 365 * 86_400)
  /// The options that take a time, by command.
  private static let timeOptions = [
    "get": "--timeout", "set": "--for", "add": "--timeout", "watch": "--timeout",
    "lock": "--for, --timeout or --at-least",
  ]

  /// - Parameter command: the command whose arguments the words are; nil if the words come from `UNUM_ADDR`.
  static func refuse(among words: [String], of command: String?) throws(ConfigurationError) {
    guard let word = words.first(where: { isNumber($0) || isDuration($0) }) else { return }
    let kind = isNumber(word) ? "a number" : "a duration"
    throw ConfigurationError(
      given: command == nil ? "\(word) in \(Setting.Client.addressVariable)" : word,
      problem: "\(kind) is not an address",
      remedy: remedy(for: word, of: command))
  }

  private static func isNumber(_ word: String) -> Bool {
    if Int64(valueText: word) != nil { return true }
    // An IPv4 address has more than one point.
    let digits = word.replacing(".", with: "", maxReplacements: 1)
    return !digits.isEmpty && digits.allSatisfy(\.isNumber)
  }

  private static func isDuration(_ word: String) -> Bool {
    if isClockTime(word) { return true }
    let text = word.lowercased()
    if Duration(text: text, in: plausibleTimes) != nil { return true }
    let number = text.prefix { !$0.isLetter }
    let unit = String(text[number.endIndex...])
    return isNumber(String(number)) && otherUnits.contains(unit)
  }

  /// Whether the word is like `1:30` or `00:30:00`. An IPv6 address has eight groups, or an empty one.
  private static func isClockTime(_ word: String) -> Bool {
    let groups = word.split(separator: ":", omittingEmptySubsequences: false)
    guard (2...4).contains(groups.count) else { return false }
    let areNumbers = groups.allSatisfy { !$0.isEmpty && $0.allSatisfy(\.isNumber) }
    return areNumbers && groups.dropFirst().allSatisfy { $0.count <= 2 }
  }

  private static func remedy(for word: String, of command: String?) -> String {
    var remedies: [String] = []
    if let port = UInt16(word), port > 0 { remedies.append("write :\(port) for that port here") }
    if isDuration(word), let command, let options = timeOptions[command] {
      remedies.append("give a time with \(options)")
    }
    return remedies.isEmpty ? "give host, host:port or a URL" : remedies.joined(separator: ", or ")
  }
}
