// `unum watch`: each new value, from whichever node answers.

import ArgumentParser
import UnumCore

/// Prints the value, and each new one.
struct WatchCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Print the value of a cluster, and each new one, until Ctrl-C.",
    discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var options: ClientOptions

  func run() async throws {
    let client = try NodeClient(addresses)
    try await Follower(client: client, target: "/watch").run(from: options.seen()) { event in
      guard event.name == "value", let stamp = event.stamp else { return nil }
      try options.keep(stamp)
      return options.json ? event.data : "\(stamp.value)"
    }
  }
}
