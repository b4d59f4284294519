// `unum status`: says whether the value is everywhere, and whether a write would work now.

import ArgumentParser
import UnumClient
import UnumHTTP
import UnumText

struct StatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Check that all nodes have the value, and show alarms.",
    discussion: """
      Exits with 1 unless the cluster is healthy: all nodes have the value, every voter can vote, and there is no \
      alarm. Each address must answer as a member that is ready and not cut off. If CLUSTER_SIZE is not set, any dead \
      member makes the cluster unhealthy.

      Long lists of members are shortened, except in JSON.

      \(ClientOptions.commonHelp)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Print JSON.") var json = false
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    try await trust.withClient(addresses) { client in
      // The status names each address that fails.
      UnresolvedNames.markReported(client.addresses)
      let status = try await client.status()
      var failure: CommandError?
      if !status.isHealthy {
        failure = CommandError(exitCode: .failure, reason: "unhealthy", detail: StatusText.verdict(status))
      }
      let text = json ? JSON.text(merging: StatusText.object(status), failure) : StatusText.text(status)
      try Terminal.printResult(text)
      if let failure { throw failure.exitCode }
    }
  }
}
