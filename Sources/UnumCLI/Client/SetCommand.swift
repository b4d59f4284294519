// `unum set`: a write from a shell, which may wait for copies.

import ArgumentParser
import UnumClient
import UnumCore
import UnumHTTP

/// Writes a value.
struct SetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Write a value to a running node.",
    discussion: """
      \(ClientOptions.statuses)

      It is 3 if nobody can tell whether the value was written: read it before you write \
      again. With --wait it is also 1 if a concurrent write has replaced the value, or if \
      too few members confirm in time; then the value is written anyway.
      """)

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
    let (goal, time) = (try goal(), try Quantity.time("--timeout", timeout ?? "2s", atMost: WaitTime.longest))
    try await options.withClient(Array(words.dropFirst())) { client in
      let line: String
      do {
        line = try await write(value, waitFor: goal, within: time, with: client)
      } catch {
        // Even if too few members hold the write, it is written.
        try keepSession(of: client)
        throw error
      }
      try keepSession(of: client)
      try Terminal.answer(line)
    }
  }

  private func goal() throws(ConfigurationError) -> CopyGoal? {
    guard let wait else {
      guard let timeout else { return nil }
      throw ConfigurationError(given: "--timeout \(timeout)", problem: "nothing to wait for", remedy: "add --wait")
    }
    guard let goal = ["majority": CopyGoal.majority, "all": .all][wait] ?? Int(wait).map(CopyGoal.count) else {
      throw ConfigurationError(given: "--wait \(wait)", problem: "not understood", remedy: "give majority, all or 3")
    }
    return goal
  }

  /// Writes the value, and returns the line to print.
  private func write(
    _ value: Int64, waitFor goal: CopyGoal?, within time: Duration, with client: ClusterClient
  ) async throws -> String {
    guard let goal else {
      let stamp = try await client.set(value)
      return options.line(stamp, stamp)
    }
    let receipt = try await client.set(value, waitFor: goal, timeout: time)
    return options.line(receipt.stamp, receipt)
  }

  private func keepSession(of client: ClusterClient) throws {
    do {
      try options.sessionFile?.merge(client.session)
    } catch {
      Terminal.complain("the value may be written, but the session does not know it")
      throw error
    }
  }
}
