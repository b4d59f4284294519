// `unum status`: says whether the value is everywhere, and whether a write would work now.

import ArgumentParser
import UnumClient
import UnumHTTP

struct StatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Ask all members whether they hold the value, and for alarms.",
    discussion: """
      A cluster is healthy if all hold the value, every voter can vote, no member has an alarm, and no node that you \
      name is cut off, not ready or not a member. Without a size, no member may be dead either. Otherwise the exit \
      status is 1. Long lists of members are folded, except in JSON.

      \(ClientOptions.commonHelp)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Print JSON.") var json = false
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    try await ClusterClient.run(addresses, trust: trust, json: json) { client in
      let status = try await client.status()
      let text = json ? StatusText.json(status) : StatusText.text(status)
      try Terminal.printResult(text)
      if !status.isHealthy { throw ExitCode.failure }
    }
  }
}
