// `unum set` and `unum add`: writes that may have a condition, and may wait for copies.

import ArgumentParser
import UnumClient
import UnumHTTP

struct SetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Write a value to a running node.",
    discussion: """
      A value is a 64-bit integer, such as 42, -1, 0x2a or 0b101010.

      \(ClientOptions.statuses)

      It is 3 if nobody can tell whether the value was written, or still will be: only a write with --if is safe to \
      repeat, with the same stamp. With --wait it is also 1 if a concurrent write has replaced the value, or if \
      too few members confirm in time; then the value is written anyway. With --if that is \
      3 instead, and 4 means that the condition does not hold, or that --bit has met a timer.
      """)

  // ArgumentParser would take a negative number for an option, so collect all unrecognised words.
  @Argument(
    parsing: .allUnrecognized, help: ArgumentHelp("The value, and nodes to ask.", valueName: "value address"),
    completion: .nothing)
  var words: [String]
  @OptionGroup var options: SetOptions

  func run() async throws {
    try options.refuseOptions(among: words)
    try await options.write.run(words, isForced: options.force, change: options.change)
  }
}

/// The options of `unum set`.
struct SetOptions: ParsableArguments {
  @Option(
    name: .customLong("for"),
    help: ArgumentHelp("End the write after this time, from 1s to 30d, such as 30m.", valueName: "time"))
  var duration: String?
  @Option(
    parsing: .unconditional,
    help: ArgumentHelp("The value that follows after --for; the one before if unset.", valueName: "value"))
  var then: String?
  @Flag(help: "Win over all earlier writes, also beyond a partition, if the clocks are right.") var force = false
  @OptionGroup var write: WriteOptions
  @Option(help: ArgumentHelp("Change only this bit, from 0 to 63; the value is then on or off.", valueName: "number"))
  var bit: String?

  /// The change that the options and the first word ask for.
  func change(_ word: String) throws(ConfigurationError) -> Write.Change {
    if let then, duration == nil {
      throw ConfigurationError(given: "--then \(then)", problem: "the write does not end", remedy: "add --for")
    }
    if let bit { return try change(ofBit: bit, to: word) }
    let value = try WriteOptions.value(word, asIn: "unum set 5")
    guard let duration else { return .set(value) }
    let time = try DurationText.timeOfTimer("--for", duration)
    guard let then else { return .setTimed(value, for: time, then: nil) }
    guard let next = Int64(valueText: then) else {
      throw ConfigurationError(given: "--then \(then)", problem: "not a value", remedy: "give a 64-bit integer")
    }
    return .setTimed(value, for: time, then: next)
  }

  private func change(ofBit bit: String, to word: String) throws(ConfigurationError) -> Write.Change {
    if let duration {
      throw ConfigurationError(
        given: "--for \(duration)", problem: "only a whole value can be timed", remedy: "give --for or --bit")
    }
    let number = try BitNotation.number(ofBit: bit)
    guard let isOn = ["on": true, "off": false][word] else {
      throw ConfigurationError(
        given: word, problem: "not the state of a bit", remedy: "give on or off first, as in unum set --bit 3 on")
    }
    return .setBit(number, to: isOn)
  }
}

struct AddCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "add", abstract: "Add to the value and print the sum; needs voters.",
    discussion: """
      \(ClientOptions.statuses)

      It is 3 if the amount may have been added, or was added and too few members confirm it for --wait; a second \
      try could count twice, unless both have the same --if. \
      It is 4 if the condition does not hold, a timer runs, or the sum does not fit into 64 bits.
      """)

  @Argument(
    parsing: .allUnrecognized,
    help: ArgumentHelp("The amount, which may be negative, and nodes to ask.", valueName: "amount address"),
    completion: .nothing)
  var words: [String]
  @OptionGroup var options: WriteOptions

  func run() async throws {
    try options.refuseOptions(among: words)
    try await options.run(words) { .add(try WriteOptions.value($0, asIn: "unum add 5")) }
  }
}

/// The options and the logic that `unum set` and `unum add` share.
struct WriteOptions: ParsableArguments {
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

  static func value(_ word: String, asIn example: String) throws(ConfigurationError) -> Int64 {
    guard let value = Int64(valueText: word) else {
      throw ConfigurationError(
        given: word, problem: "not a value", remedy: "give a 64-bit integer first, as in \(example)")
    }
    return value
  }

  /// Sends the change that `parse` makes of the first word. The other words are addresses.
  func run(_ words: [String], isForced: Bool = false, change parse: (String) throws -> Write.Change) async throws {
    let words = words.filter { $0 != "--" }
    let change = try parse(words.first ?? "")
    try options.check(etag: etag)
    let write = try Write(change, ifCurrent: stamp(), waitFor: goal(), timeout: time(), isForced: isForced)
    let addresses = Array(words.dropFirst())
    try options.trust.requireOneCluster(given: addresses)
    try await options.withClient(addresses) { client in
      let line: String
      do {
        line = try await send(write, with: client)
      } catch {
        // Update the session anyway: a write that too few members confirm is still written.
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

  /// Parses `--timeout`. The node checks it again, because only the node knows whether there are voters.
  private func time() throws(ConfigurationError) -> Duration? {
    guard let timeout else { return nil }
    return try wait == nil
      ? DurationText.timeForVoters(timeout) : DurationText.time("--timeout", timeout, atMost: WaitTime.longest)
  }

  /// Sends the write, and returns the line to print.
  private func send(_ write: Write, with client: ClusterClient) async throws -> String {
    do throws(StoreError) {
      let result = try await client.write(write)
      if let warning = result.warning { Terminal.printError("warning: \(warning)") }
      return etag ? result.stamp.text : options.line(result.stamp, result)
    } catch {
      // Scripts retry an add or a conditional write after status 1, so one that was applied must never exit with 1.
      guard error.code.wasWritten == true, write.needsVoters else { throw error }
      error.report(asJSON: options.json, trust: options.trust, hasToken: client.hasToken)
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

extension ParsableArguments {
  /// Refuses an option among the words that ArgumentParser has passed on unchecked, as it must for negative numbers.
  fileprivate func refuseOptions(among words: [String]) throws {
    let isOption = { (word: String) in word.hasPrefix("-") && word.drop { $0 == "-" }.first?.isLetter == true }
    guard let index = words.firstIndex(where: isOption) else { return }
    let option = String(words[index].prefix { $0 != "=" })
    // Parsing an unknown option alone throws ArgumentParser's own error, with its spelling advice.
    if !words[..<index].contains("--") { _ = try Self.parse([option]) }
    throw ValidationError("\(option) stands where only the value and addresses belong")
  }
}
