// Refuses numbers, durations, units and clock times among the addresses.
//
// A command needs only one address that works. So `unum set 1 30m node1` would succeed, and set the value for good.

import UnumClient
import UnumText

enum StrayWords {
  /// The units of time that people write, which are more than Unum's options take.
  private static let units: Set<String> = Set(["ms", "s", "m", "h", "d", "w", "y"] + words + words.map { $0 + "s" })
  private static let words: [String] = [
    "msec", "milli", "millisecond", "sec", "second", "min", "minute", "hr", "hour", "day", "wk", "week", "mo", "month",
    "yr", "year",
  ]
  /// Up to ten years. A longer "duration" is more likely a container's hexadecimal name that ends in `d`.
  private static let plausibleTimes = Duration.zero...Duration.seconds(10 * 365 * 86_400)
  /// How long a doubtful word may delay a command. A working name server responds well within it.
  private static let lookupTimeout: Duration = .seconds(1)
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

  /// Refuses the unit of `--for 30 minutes`, where the number alone would mean seconds. Such a word is an argument of
  /// its own, so a list like `a,b,c,d` may have any name.
  static func refuseUnits(among arguments: [String]) throws(ConfigurationError) {
    for argument in arguments {
      var word = argument.trimmed
      if word.hasSuffix(".") || word.hasSuffix(",") { word.removeLast() }
      guard units.contains(word.lowercased()) else { continue }
      throw ConfigurationError(given: argument, problem: "a unit is not an address", remedy: remedy(forUnit: word))
    }
  }

  /// Refuses a unit that we do not know, as in `--for 30 Minuten node1`: a word of letters that follows a time without
  /// a unit, and cannot be looked up.
  static func refuseUnknownUnit(in arguments: [String], of client: ClusterClient) async throws(ConfigurationError) {
    let parts = arguments.flatMap { $0.split(separator: "=") }.map(String.init)
    let suspects = zip(parts, zip(parts.dropFirst(), parts.dropFirst(2))).compactMap { option, values in
      let isBareTime = ["--for", "--timeout", "--at-least"].contains(option) && isNumber(values.0)
      return isBareTime && values.1.allSatisfy(\.isLetter) ? values.1 : nil
    }
    guard !suspects.isEmpty, client.addresses.count > 1 else { return }
    let unresolved = await client.lookupFailures(within: lookupTimeout).map(\.address)
    guard let word = suspects.first(where: { unresolved.contains("\($0):\(DefaultPort.http)") }) else { return }
    throw ConfigurationError(
      given: word, problem: "follows a time without a unit, and cannot be looked up", remedy: remedy(forUnit: word))
  }

  private static func remedy(forUnit word: String) -> String {
    "write a time as one word, such as 30m, or give that host with its port, as \(word):\(DefaultPort.http)"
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
    // Days were covered above, with their limit.
    return isNumber(String(number)) && units.contains(unit) && unit != "d"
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
