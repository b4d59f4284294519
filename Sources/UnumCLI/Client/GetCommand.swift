// `unum get`: a read from a shell.

import ArgumentParser
import UnumClient
import UnumCore

/// Prints the value.
struct GetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a running node.", discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Ask the voters, so that the value is never behind.") var linearizable = false
  @Flag(help: "Print the stamp, <generation>.<value>, as --if and --initial take it.") var etag = false
  @OptionGroup var options: ClientOptions

  func run() async throws {
    if etag, options.json {
      throw ConfigurationError(given: "--etag", problem: "the JSON has the stamp too", remedy: "give --etag or --json")
    }
    try await options.withClient(addresses) { client in
      let stamp = try await linearizable ? client.readLinearizable() : client.get()
      try options.sessionFile?.merge(client.session)
      try Terminal.answer(etag ? stamp.text : options.line(stamp, stamp))
    }
  }
}
