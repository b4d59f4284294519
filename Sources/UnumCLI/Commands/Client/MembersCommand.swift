// `unum members`: prints the member list.

import ArgumentParser
import UnumClient

struct MembersCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "List the cluster's members, as one node sees them.",
    discussion: ClientOptions.commonHelp)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Include members that are dead or have left, even in a long table.") var all = false
  @OptionGroup var options: ClientOptions
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    try await trust.withClient(addresses) { client in
      let list = try await client.members(as: options.json ? .json : .text, showsAll: all)
      try Terminal.printResult(list)
    }
  }
}
