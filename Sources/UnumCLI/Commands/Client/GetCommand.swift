// `unum get`: reads and prints the value.

import ArgumentParser
import UnumClient
import UnumHTTP

struct GetCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a running node.", discussion: ClientOptions.commonHelp)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Ask the voters, so that the value is never stale.") var linearizable = false
  @Option(help: ArgumentHelp("How long to wait for the voters, up to 2m; 2s if unset.", valueName: "time"))
  var timeout: String?
  @Flag(help: "Print the stamp, <generation>.<value>, for use with --if or --initial.") var etag = false
  @Flag var notation: BitNotation?
  @OptionGroup var options: ClientOptions
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    try options.refuseJSON(withETag: etag)
    if let notation, etag || options.json {
      let otherFlag = etag ? "--etag" : "--json"
      throw ConfigurationError(
        given: "--\(notation)", problem: "cannot be used with \(otherFlag)",
        remedy: "give only one of them")
    }
    if let timeout, !linearizable {
      throw ConfigurationError(
        given: "--timeout \(timeout)", problem: "applies only to a linearizable read", remedy: "add --linearizable")
    }
    let time = try timeout.map { try OptionValue($0, of: "--timeout").time(in: WaitTime.consensusTimeoutRange) }
    try await trust.withClient(addresses) { client in
      let reading =
        if linearizable {
          try await client.readLinearizableWithTimeLeft(timeout: time)
        } else {
          try await client.readAllowingUnready()
        }
      let stamp = reading.stamp
      if etag {
        try Terminal.printResult(stamp.text)
      } else if let notation {
        try Terminal.printResult(notation.text(of: stamp.value))
      } else {
        try Terminal.printResult(options.line(valueOf: stamp, orJSONOf: reading, state: reading.state))
      }
    }
  }
}
