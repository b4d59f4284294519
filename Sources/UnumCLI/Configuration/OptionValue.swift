// The raw value of an option, with a parser and an error message for each kind of value.

import Unum
import UnumHTTP
import UnumText

/// A value and where it came from, so that an error can name the place to change.
struct OptionValue {
  enum Source {
    case flag(String)
    case variable(String)
  }

  let text: String
  private let source: Source
  /// Whether messages leave out the text.
  let isHidden: Bool

  /// The maximum number of characters of a value that a message shows, so that the line fits a screen.
  private static let maximumShownLength = 80
  /// The range of a node's time options. A day is ample for both `--report-interval` and `--drain`.
  private static let upToADay = Duration.zero...Duration.seconds(86_400)

  /// With `mayBeSecret`, errors leave out a text that looks like a token or a key.
  init(_ text: String, from source: Source, mayBeSecret: Bool) {
    self.text = text
    self.source = source
    isHidden = mayBeSecret && Self.looksLikeSecret(text)
  }

  private static func looksLikeSecret(_ text: String) -> Bool {
    guard text.utf8.count >= AccessTokens.minimumLength else { return false }
    // A key in base64 may begin with a slash too.
    let looksLikePath = text.hasPrefix("/") && Base64.bytes(Array(text.utf8)) == nil
    return !looksLikePath && !SecretRedactor.isName(text)
  }

  /// The value of a flag that takes no secret.
  init(_ text: String, of flag: String) { self.init(text, from: .flag(flag), mayBeSecret: false) }

  /// The option as given, for messages: `--bind 10.0.0.300` or `BIND_ADDR=10.0.0.300`.
  var description: String {
    switch source {
    case .flag(let flag) where text.isEmpty: "\(flag) ''"
    case .flag(let flag): "\(flag) \(shownText)"
    case .variable(let variable): "\(variable)=\(shownText)"
    }
  }

  private var shownText: String {
    if isHidden { return "…" }
    guard text.count > OptionValue.maximumShownLength else { return text }
    return String(text.prefix(OptionValue.maximumShownLength)) + "…"
  }

  func error(_ problem: String, remedy: String) -> ConfigurationError {
    ConfigurationError(given: description, problem: problem, remedy: remedy)
  }

  // MARK: Lists

  /// Parses a comma-separated list of hosts. The word `none` is an empty list, so that a flag can override the
  /// environment. A host that is really called "none" needs its port, as in `none:7946`. A flag that is empty or has
  /// only commas is an error: `--join "$SEEDS"` with `SEEDS` unset would start a cluster of one beside the real one.
  func hosts() throws(ConfigurationError) -> [String] {
    if try isNone() { return [] }
    // Unlike a flag, a variable may be blank, which means an empty list.
    if case .variable = source, trimmedText.isEmpty { return [] }
    let hosts = OptionValue.items(text)
    guard !hosts.isEmpty else {
      throw error("names no host", remedy: "give host or host:port, separated by commas, or the word none")
    }
    return hosts
  }

  /// Whether the list is the word `none`, in upper or lower case.
  func isNone() throws(ConfigurationError) -> Bool {
    let items = OptionValue.items(text.lowercased())
    guard items.contains("none") else { return false }
    guard items.allSatisfy({ $0 == "none" }) else {
      throw error("'none' cannot be used with hosts", remedy: "give either hosts or the word none")
    }
    return true
  }

  /// Parses the host names that browsers may use. They have no ports, because a browser may come through any port.
  func hostNames() throws(ConfigurationError) -> [String] {
    let names = try hosts()
    for name in names where !UnumRoutes.Configuration.isValid(host: name) {
      throw error(
        "'\(name)' is not a plain host name", remedy: "give the name without a scheme or port")
    }
    return names
  }

  /// Parses web origins (RFC 6454). Paths and wildcards are refused, because they would silently match nothing.
  func origins() throws(ConfigurationError) -> [String] {
    let origins = try hosts()
    for origin in origins where !UnumRoutes.Configuration.isValid(origin: origin) {
      throw error(
        "'\(origin)' is not a valid origin",
        remedy: "give scheme://host[:port], such as https://shop.example.com")
    }
    return origins
  }

  /// A list of names, which is empty for the word `none`. Empty items stay, for the caller to refuse: `"$A,$B,$C"`
  /// with unset variables must not become a shorter list, or turn consensus off.
  var names: [String] {
    if isWordNone { return [] }
    return text.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed)
  }

  /// Parses a list of networks, which the library validates. It is empty for the word `none`.
  func networks() throws(ConfigurationError) -> [String] {
    if isWordNone { return [] }
    let networks = OptionValue.items(text.lowercased())
    guard !networks.isEmpty else { throw error("names no network", remedy: "give one such as 203.0.113.0/24") }
    return networks
  }

  /// Parses the names of watches. Refuses an empty name, or an unset shell variable could silently disable an alarm.
  func watchNames() throws(ConfigurationError) -> [String] {
    guard !names.contains("") else { throw error("a name is empty", remedy: "give the name of a watch") }
    guard names.allSatisfy(UntrustedText.isVisible) else {
      throw error("has control characters", remedy: "give the name of a watch")
    }
    return names
  }

  /// The non-empty items of a comma-separated list, trimmed.
  static func items(_ list: String) -> [String] { list.split(separator: ",").map(\.trimmed).filter { !$0.isEmpty } }

  // MARK: Single values

  /// The text without the spaces around it.
  var trimmedText: String { text.trimmed }

  /// Whether the whole text is the word `none`, in upper or lower case.
  var isWordNone: Bool { trimmedText.lowercased() == "none" }

  func file(of kind: SecretFile.Kind) throws(ConfigurationError) -> SecretFile {
    guard !text.isEmpty, UntrustedText.isVisible(text) else {
      throw error("names no file", remedy: "give the path of one, or leave it out")
    }
    return SecretFile(kind: kind, given: description, path: text, isPathHidden: isHidden)
  }

  /// Parses a case of an enumeration, in upper or lower case: LOG_LEVEL=INFO is as common as info.
  func choice<Choice: CaseIterable & RawRepresentable<String>>(of type: Choice.Type) throws(ConfigurationError)
    -> Choice
  {
    guard let choice = Choice(rawValue: trimmedText.lowercased()) else {
      throw error("invalid value", remedy: "give one of \(type.allCases.map(\.rawValue).joined(separator: ", "))")
    }
    return choice
  }

  func isYes() throws(ConfigurationError) -> Bool {
    guard let isOn = Bool(switchText: trimmedText) else { throw error("invalid value", remedy: "give yes or no") }
    return isOn
  }

  /// Parses a value such as `42`, which gets generation 0. With voters, also accepts a full stamp such as `7.42`, with
  /// or without a timer.
  func initial(hasVoters: Bool) throws(ConfigurationError) -> Stamp {
    if let value = Int64(valueText: trimmedText) { return Stamp(generation: 0, value: value) }
    let integerRemedy = "give a whole number from \(Int64.min) to \(Int64.max)"
    guard let stamp = Stamp(text: trimmedText) else {
      let remedy = hasVoters ? "\(integerRemedy), or <generation>.<value>" : integerRemedy
      throw error("not an integer", remedy: remedy)
    }
    guard hasVoters else {
      let timerRemedy = "restore a timed value as \(Alarm.runbooks) says"
      let remedy = stamp.timer == nil ? integerRemedy : timerRemedy
      throw error("not an integer", remedy: "\(remedy); a stamp needs --voters")
    }
    return stamp
  }

  func count(in range: ClosedRange<Int> = 1...Int.max) throws(ConfigurationError) -> Int {
    guard let count = Int(countText: trimmedText, in: range) else {
      let end = range.upperBound == .max ? "up" : "to \(range.upperBound)"
      throw error("invalid number", remedy: "give a whole number from \(range.lowerBound) \(end)")
    }
    return count
  }

  func time(in range: ClosedRange<Duration> = OptionValue.upToADay) throws(ConfigurationError) -> Duration {
    guard let time = Duration(text: trimmedText, in: range) else {
      throw error("not \(range.formatted)", remedy: "give one such as 1500ms, 30s or 1.5m")
    }
    return time
  }
}
