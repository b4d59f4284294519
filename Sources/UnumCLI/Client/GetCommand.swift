// `unum get`: a read from a shell.

import ArgumentParser
import UnumClient

/// Prints the value.
struct GetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a running node.", discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var options: ClientOptions

  func run() async throws {
    try await options.withClient(addresses) { client in
      let stamp = try await client.get()
      try options.sessionFile?.merge(client.session)
      try Terminal.answer(options.line(stamp, stamp))
    }
  }
}
