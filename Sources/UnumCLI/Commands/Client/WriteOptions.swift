// What `unum set` and `unum add` share: writes that may have a condition, and may wait until other members hold the
// value.

import ArgumentParser
import UnumClient
import UnumHTTP
import UnumText

/// The options and the logic that `unum set` and `unum add` share.
struct WriteOptions: ParsableArguments {
  @Option(
    name: .customLong("if"),
    help: ArgumentHelp("Write only if this stamp, from --etag, is still current; needs voters.", valueName: "stamp"))
  var condition: String?
  @Option(
    help: ArgumentHelp("Wait until this many nodes have the value: majority, all or a number.", valueName: "members"),
    completion: .list(["majority", "all"]))
  var wait: String?
  @Option(
    help: ArgumentHelp(
      "How long to wait for the voters and for --wait together, such as 500ms; 2s if unset.", valueName: "time"))
  var timeout: String?
  @Flag(help: "Print the new stamp, <generation>.<value>, for use with --if.") var etag = false
  @OptionGroup var options: ClientOptions
  @OptionGroup var trust: TrustOptions

  static func value(_ word: String, example: String) throws(ConfigurationError) -> Int64 {
    guard let value = Int64(valueText: word) else {
      throw ConfigurationError(
        given: word, problem: "invalid value", remedy: "give a 64-bit integer first, as in \(example)")
    }
    return value
  }

  /// Parses the first word into a change, and sends that change. The other words are addresses.
  func run(_ words: [String], isForced: Bool = false, change parse: (String) throws -> Write.Change) async throws {
    let words = words.filter { $0 != "--" }
    let change = try parse(words.first?.trimmed ?? "")
    try options.refuseJSON(withETag: etag)
    let write = try Write(
      change, ifCurrent: parsedCondition(), waitFor: parsedGoal(), timeout: parsedTimeout(), isForced: isForced)
    let target = Target(Array(words.dropFirst()), flags: trust)
    try target.requireOneCluster()
    try await ClientSetup(target).runCommand { client in
      let (result, state) = try await send(write, with: client)
      warn(about: result, of: write)
      let line = options.line(valueOf: result.stamp, orJSONOf: result, state: state)
      try printResult(etag ? result.stamp.text : line, of: write)
    }
  }

  /// Sends the write, and says what follows its timer. A write has a timer also if too few nodes confirm it.
  private func send(_ write: Write, with client: ClusterClient) async throws(StoreError) -> (WriteResult, Readiness) {
    do {
      let (result, state) = try await client.writeReportingState(write)
      nameNextValue(of: result.stamp, after: write)
      return (result, state)
    } catch {
      if error.code == .tooFewCopies, let receipt = error.receipt {
        nameNextValue(of: receipt.stamp, after: write)
      }
      throw error
    }
  }

  /// Without `--then`, the node's previous value follows. That may be out of date, or be the written one.
  private func nameNextValue(of stamp: Stamp, after write: Write) {
    guard case .setTimed(_, _, then: nil) = write.change, let timer = stamp.timer else { return }
    guard timer.then == stamp.value else {
      return Terminal.printError("note: when the timer ends, the value returns to \(timer.then)")
    }
    Terminal.printError(
      "warning: the same value, \(stamp.value), follows when the timer ends. For another one, write again with --then")
  }

  private func parsedCondition() throws(ConfigurationError) -> Stamp? {
    guard let condition else { return nil }
    guard let stamp = Stamp(text: condition.trimmed) else {
      throw OptionValue(condition, of: "--if")
        .error("not a stamp", remedy: "give <generation>.<value>, as unum get --etag prints it")
    }
    return stamp
  }

  private func parsedGoal() throws(ConfigurationError) -> CopyGoal? {
    guard let wait else { return nil }
    guard let goal = CopyGoal(text: wait.trimmed) else {
      throw ConfigurationError(
        given: "--wait \(wait)", problem: "invalid number of nodes", remedy: "give majority, all or a number such as 3")
    }
    return goal
  }

  /// Parses `--timeout`. Its allowed range also depends on whether there are voters, so the node checks it again.
  private func parsedTimeout() throws(ConfigurationError) -> Duration? {
    guard let timeout else { return nil }
    let allowedTimes = wait == nil ? WaitTime.consensusTimeoutRange : WaitTime.waitRange
    return try OptionValue(timeout, of: "--timeout").time(in: allowedTimes)
  }

  private func warn(about result: WriteResult, of write: Write) {
    if write.copies == .all, let dead = result.receipt?.behind, !dead.isEmpty {
      Terminal.printError("warning: dead members may lack the write: \(UntrustedText.list(dead)); see unum status")
    }
  }

  private func printResult(_ line: String, of write: Write) throws {
    do {
      try Terminal.printResult(line)
    } catch {
      guard write.needsVoters else { throw error }
      // Scripts retry a write that needs voters after status 1, so one that was applied must never exit with 1.
      Terminal.printError("\(error)")
      throw ExitCode.unknownOutcome
    }
  }
}

extension ParsableArguments {
  /// Throws if one of the words is an option. To let negative numbers through, ArgumentParser hands us every word that
  /// it does not recognise, including misspelt options.
  func refuseOptions(among words: [String]) throws {
    func isOption(_ word: String) -> Bool {
      guard word.hasPrefix("-"), let firstAfterDashes = word.first(where: { $0 != "-" }) else { return false }
      return firstAfterDashes.isLetter
    }
    guard let index = words.firstIndex(where: isOption) else { return }
    let option = String(words[index].prefix { $0 != "=" })
    let followsSeparator = words[..<index].contains("--")
    // Parsing an unknown option alone throws ArgumentParser's own error, with its spelling advice.
    if !followsSeparator { _ = try Self.parse([option]) }
    throw ValidationError("Unexpected option '\(option)'; expected a value or an address")
  }
}
