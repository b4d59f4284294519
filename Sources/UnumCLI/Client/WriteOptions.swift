// `unum set` and `unum add`: a write from a shell, which may have a condition, and may wait for copies.

import ArgumentParser
import UnumClient
import UnumHTTP

/// Writes a value.
struct SetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Write a value to a running node.",
    discussion: """
      \(ClientOptions.statuses)

      It is 3 if nobody can tell whether the value was written, or still will be: only a write with --if is safe to \
      repeat, with the same stamp. With --wait it is also 1 if a concurrent write has replaced the value, or if \
      too few members confirm in time; then the value is written anyway. With --if that is \
      3 instead, and 4 means that the condition does not hold.
      """)

  // A negative number looks like an option.
  @Argument(
    parsing: .allUnrecognized, help: ArgumentHelp("The value, and nodes to ask.", valueName: "value address"),
    completion: .nothing)
  var words: [String]
  @OptionGroup var options: WriteOptions

  func run() async throws { try await options.run(.set, words) }
}

/// Adds to the value.
struct AddCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add", abstract: "Add to the value and print the sum; needs voters.",
    discussion: """
      \(ClientOptions.statuses)

      It is 3 if the amount may have been added, or was added and too few members confirm it for --wait; a second \
      try could count twice, unless both have the same --if. \
      It is 4 if the condition does not hold, or the sum does not fit into 64 bits.
      """)

  @Argument(
    parsing: .allUnrecognized,
    help: ArgumentHelp("The amount, which may be negative, and nodes to ask.", valueName: "amount address"),
    completion: .nothing)
  var words: [String]
  @OptionGroup var options: WriteOptions

  func run() async throws { try await options.run(.add, words) }
}

/// What the two commands share.
struct WriteOptions: ParsableArguments {
  enum Verb: String { case set, add }

  @Option(
    name: .customLong("if"),
    help: ArgumentHelp("Write only if the voters hold this stamp, from --etag.", valueName: "stamp"))
  var condition: String?
  @Option(
    help: ArgumentHelp("Wait until this many members hold it: majority, all or a number.", valueName: "members"),
    completion: .list(["majority", "all"]))
  var wait: String?
  @Option(
    help: ArgumentHelp(
      "How long to wait for the voters and for --wait together, such as 500ms; 2s if unset.", valueName: "time"))
  var timeout: String?
  @Flag(help: "Print the new stamp, <generation>.<value>, as --if takes it.") var etag = false
  @OptionGroup var options: ClientOptions

  /// - Parameter words: the number, and then addresses.
  func run(_ verb: Verb, _ words: [String]) async throws {
    try UnknownOption.refuseAny(in: words)
    let words = words.filter { $0 != "--" }
    guard let number = words.first.flatMap({ Int64($0) }) else {
      throw ConfigurationError(
        given: words.first ?? "", problem: "not a value",
        remedy: "give a 64-bit integer first, as in unum \(verb.rawValue) 5")
    }
    try options.check(etag: etag)
    let write = try Write(
      verb == .set ? .set(number) : .add(number), ifCurrent: stamp(), waitFor: goal(), timeout: time())
    try await options.withClient(Array(words.dropFirst())) { client in
      let line: String
      do {
        line = try await send(write, with: client)
      } catch {
        // Even if too few members hold the write, it is written.
        try finish(write, with: client, printing: nil)
        throw error
      }
      try finish(write, with: client, printing: line)
    }
  }

  private func stamp() throws(ConfigurationError) -> Stamp? {
    guard let condition else { return nil }
    guard let stamp = Stamp(text: condition) else {
      throw OptionValue(condition, from: .flag("--if"), mayBeSecret: false)
        .error("not a stamp", remedy: "give <generation>.<value>, as unum get --etag prints it")
    }
    return stamp
  }

  private func goal() throws(ConfigurationError) -> CopyGoal? {
    guard let wait else { return nil }
    guard let goal = ["majority": CopyGoal.majority, "all": .all][wait] ?? Int(wait).map(CopyGoal.count) else {
      throw ConfigurationError(given: "--wait \(wait)", problem: "not understood", remedy: "give majority, all or 3")
    }
    return goal
  }

  /// Only the node knows whether it has voters, and it refuses a time that does not suit it.
  private func time() throws(ConfigurationError) -> Duration? {
    guard let timeout else { return nil }
    return try wait == nil
      ? Quantity.timeForVoters(timeout) : Quantity.time("--timeout", timeout, atMost: WaitTime.longest)
  }

  /// Sends the write, and returns the line to print.
  private func send(_ write: Write, with client: ClusterClient) async throws -> String {
    do throws(StoreError) {
      let result = try await client.write(write)
      return etag ? result.stamp.text : options.line(result.stamp, result)
    } catch {
      // Scripts repeat a write that needs voters after status 1, so an applied write must never exit with 1.
      guard error.code.wasWritten == true, write.needsVoters else { throw error }
      error.report(asJSON: options.json)
      throw ExitCode(3)
    }
  }

  private func finish(_ write: Write, with client: ClusterClient, printing line: String?) throws {
    do {
      try keepSession(of: client)
      if let line { try Terminal.answer(line) }
    } catch  where write.needsVoters {
      Terminal.printError("\(error)")
      throw ExitCode(3)
    }
  }

  private func keepSession(of client: ClusterClient) throws {
    do {
      try options.sessionFile?.merge(client.session)
    } catch {
      Terminal.printError("the value may be written, but the session does not know it")
      throw error
    }
  }
}
