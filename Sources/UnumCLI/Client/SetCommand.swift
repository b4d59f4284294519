// `unum set`: a write from a shell, which may wait for copies.

import ArgumentParser

/// Writes a value.
struct SetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Write a value to a running node.",
    discussion: ClientOptions.statuses
      + " With --wait\nit is also 1 if a concurrent write has replaced the value, or if too few members\nconfirm in time; then the value is written anyway."
  )

  // A negative number looks like an option.
  @Argument(
    parsing: .allUnrecognized, help: ArgumentHelp("The value, and nodes to ask.", valueName: "value address"),
    completion: .nothing)
  var words: [String]
  @Option(
    help: ArgumentHelp("Wait until this many members hold it: majority, all or a number.", valueName: "members"),
    completion: .list(["majority", "all"]))
  var wait: String?
  @Option(help: ArgumentHelp("How long to wait for them, such as 500ms; 2s if unset.", valueName: "time"))
  var timeout: String?
  @OptionGroup var options: ClientOptions

  func run() async throws {
    let words = words.filter { $0 != "--" }
    guard let value = words.first.flatMap({ Int64($0) }) else {
      throw ConfigurationError(
        given: words.first ?? "", problem: "not a value", remedy: "give a 64-bit integer first, as in unum set 5")
    }
    let client = try NodeClient(Array(words.dropFirst()))
    let parameters = [wait.map { "wait=\($0)" }, timeout.map { "timeout=\($0)" }].compactMap(\.self)
    for (option, text) in [("--wait", wait), ("--timeout", timeout)] {
      guard let text, !text.utf8.allSatisfy({ (0x30...0x39).contains($0) || (0x61...0x7A).contains($0) }) else {
        continue
      }
      throw ConfigurationError(
        given: "\(option) \(text)", problem: "not understood",
        remedy: "give majority, all or 3, and a time such as 500ms")
    }
    let target = try options.target("/set/\(value)", parameters)
    try await options.run(client, "POST", target, within: SetCommand.longestSilence(timeout: timeout))
  }

  /// How long a node may be silent: longer than the 4 s that a node holds back a write just after its start, and
  /// longer than it waits for copies, which is five minutes at most.
  static func longestSilence(timeout: String?) -> Duration {
    guard let timeout else { return .seconds(5) }
    return Quantity.time(timeout).map { $0 + .seconds(10) } ?? .seconds(310)
  }
}
