// The options that were given, and a way to read each kind of value from them. Each kind has its check, and its message
// for a value that is wrong.

import Logging
import Unum
import UnumCore

/// Flags and environment, and the ways to read a value from them.
struct GivenOptions {
  let flags: [Setting: String]
  let environment: [String: String]

  /// The value that applies, if any was given. Only an empty variable counts as unset: somebody who types an option and
  /// leaves its value empty has made a mistake, but compose files and manifests set empty variables all the time.
  func given(_ setting: Setting) -> Given? {
    if let flag = flags[setting] { return Given(setting: setting, text: flag, isFlag: true) }
    guard let variable = environment[setting.variable], !variable.isEmpty else { return nil }
    return Given(setting: setting, text: variable, isFlag: false)
  }
}

extension GivenOptions {
  /// A day. Nobody wants log lines less often than that, or waits longer for a stop.
  private static let maximumSeconds = 86_400
  /// More memory than anybody would spend on one integer.
  private static let maximumMegabytes = 4096

  /// A comma-separated list of hosts, trimmed, in order. The word `none` is an empty list, so that a flag
  /// can override the environment with it; write a host of that name as `none:7946`.
  ///
  /// An empty flag does not mean "none". It comes from `--join "$SEEDS"` where nobody has set `SEEDS`, and would start
  /// a cluster of one beside the real one. The same goes for a list of nothing but commas.
  func list(_ setting: Setting) throws(ConfigurationError) -> [String] {
    guard let given = given(setting), try !isNone(setting) else { return [] }
    let hosts = GivenOptions.items(given.text)
    guard !hosts.isEmpty || !(given.isFlag || given.text.contains(",")) else {
      throw given.error("names no host", remedy: "give host or host:port, separated by commas, or the word none")
    }
    return hosts
  }

  /// Whether a list was given as `none`, in small letters or capitals.
  func isNone(_ setting: Setting) throws(ConfigurationError) -> Bool {
    guard let given = given(setting) else { return false }
    let items = GivenOptions.items(given.text.lowercased())
    guard items.contains("none") else { return false }
    guard items.allSatisfy({ $0 == "none" }) else {
      throw given.error("none together with hosts", remedy: "give either hosts or the word none")
    }
    return true
  }

  /// What stands between the commas, trimmed, without the blanks.
  static func items(_ list: String) -> [String] {
    list.split(separator: ",").map { $0.trimmingSpaces() }.filter { !$0.isEmpty }
  }

  /// A comma-separated list of names that browsers may use, without ports, because a browser may come through any port.
  func names(_ setting: Setting) throws(ConfigurationError) -> [String] {
    let names = try list(setting)
    guard let given = given(setting),
      let wrong = names.first(where: { $0.contains(":") || !HostPort.isPlausible($0, defaultPort: DefaultPort.http) })
    else { return names }
    throw given.error(
      "'\(wrong)' is not a host name alone", remedy: "give the name without a port; it counts for every port")
  }

  /// A text without the spaces around it.
  func label(_ setting: Setting) -> String? { given(setting)?.text[...].trimmingSpaces() }

  /// A file of secrets.
  func secrets(_ setting: Setting, _ kind: SecretFile.Kind) throws(ConfigurationError) -> SecretFile? {
    guard let given = given(setting) else { return nil }
    guard !given.text.isEmpty, ForeignText.isVisible(given.text) else {
      throw given.error("names no file", remedy: "give the path of one, or leave it out")
    }
    return SecretFile(kind: kind, given: given.description, path: given.text)
  }

  /// One of the cases of an enumeration. Case does not matter: LOG_LEVEL=INFO is as common as info.
  func choice<Choice: CaseIterable & RawRepresentable<String>>(
    _ setting: Setting, default standard: Choice
  ) throws(ConfigurationError) -> Choice {
    guard let given = given(setting) else { return standard }
    guard let choice = Choice(rawValue: given.text.lowercased()) else {
      let all = Choice.allCases.map(\.rawValue).joined(separator: ", ")
      throw given.error("unknown", remedy: "give one of \(all)")
    }
    return choice
  }

  /// Whole seconds.
  func wholeSeconds(_ setting: Setting, default standard: Int) throws(ConfigurationError) -> Int {
    guard let given = given(setting) else { return standard }
    guard let seconds = Int(given.text), (0...GivenOptions.maximumSeconds).contains(seconds) else {
      throw given.error(
        "not a number of seconds", remedy: "give a whole number from 0 to \(GivenOptions.maximumSeconds)")
    }
    return seconds
  }

  /// A limit of at least one; nil if it was not given.
  func count(_ setting: Setting) throws(ConfigurationError) -> Int? {
    guard let given = given(setting) else { return nil }
    guard let count = Int(given.text), count > 0 else {
      throw given.error("not a number above 0", remedy: "give a whole number, 1 or more")
    }
    return count
  }

  /// A number of bytes, given in megabytes of 2^20; nil if it was not given.
  func megabytes(_ setting: Setting) throws(ConfigurationError) -> Int? {
    guard let given = given(setting) else { return nil }
    guard let count = Int(given.text), (0...GivenOptions.maximumMegabytes).contains(count) else {
      throw given.error("not a number of MB", remedy: "give a whole number from 0 to \(GivenOptions.maximumMegabytes)")
    }
    return count << 20
  }

  /// What the library has found wrong, under the name of the option or the variable.
  func error(_ error: StartError) -> ConfigurationError {
    let name = error.settings.first.flatMap { given(Setting($0)) }?.description ?? "the options"
    return ConfigurationError(given: name, problem: error.problem, remedy: error.remedy)
  }
}

extension Substring {
  /// The text without spaces and tabs at either end.
  func trimmingSpaces() -> String {
    let isSpace = { (character: Character) in character == " " || character == "\t" }
    guard let first = firstIndex(where: { !isSpace($0) }), let last = lastIndex(where: { !isSpace($0) }) else {
      return ""
    }
    return String(self[first...last])
  }
}
