// `unum get`: a read from a shell.

import ArgumentParser
import UnumClient

/// Prints the value.
struct GetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a running node.", discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Ask the voters, so that the value is never stale.") var linearizable = false
  @Option(help: ArgumentHelp("How long to wait for the voters, up to 2m; 2s if unset.", valueName: "time"))
  var timeout: String?
  @Flag(help: "Print the stamp, <generation>.<value>, as --if and --initial take it.") var etag = false
  @OptionGroup var options: ClientOptions

  func run() async throws {
    try options.check(etag: etag)
    if let timeout, !linearizable {
      throw ConfigurationError(
        given: "--timeout \(timeout)", problem: "a plain read waits for nobody", remedy: "add --linearizable")
    }
    let time = try timeout.map(Quantity.timeForVoters)
    try await options.withClient(addresses) { client in
      let stamp = try await linearizable ? client.readLinearizable(timeout: time) : client.read()
      try options.sessionFile?.merge(client.session)
      try Terminal.answer(etag ? stamp.text : options.line(stamp, stamp))
    }
  }
}
