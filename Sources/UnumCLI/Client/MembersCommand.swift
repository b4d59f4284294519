// `unum members`: the member list once, or each change of it.

import ArgumentParser
import Unum

/// Prints the members.
struct MembersCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "Print what a running node knows about the members.",
    discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Print a line for each member, and for each change, until Ctrl-C.") var watch = false
  @OptionGroup var options: ClientOptions

  func run() async throws {
    let client = try NodeClient(addresses)
    guard watch else {
      return try await options.run(client, "GET", options.json ? "/members?format=json" : "/members")
    }
    try await Follower(client: client, target: "/watch?members").run(from: nil) { event in
      guard event.name == "member" else { return nil }
      return options.json ? event.data : MembersCommand.row(event.data)
    }
  }

  /// `node1 10.0.0.1:7946 alive`, from the event's JSON.
  private static func row(_ data: String) -> String {
    let name = JSONText.string("name", in: data).map { ForeignText.name($0) }
    return [name, JSONText.string("address", in: data), JSONText.string("status", in: data)].compactMap(\.self).joined(
      separator: " ")
  }
}
