// `unum get`: a read from a shell.

import ArgumentParser

/// Prints the value.
struct GetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a running node.", discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var options: ClientOptions

  func run() async throws {
    let client = try NodeClient(addresses)
    try await options.run(client, "GET", try options.target("/get"))
  }
}
