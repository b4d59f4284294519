// `unum trace`: prints a node's recent datagrams and decisions.

import ArgumentParser
import UnumClient
import UnumHTTP

struct TraceCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "trace",
    abstract: "Print a node's recent datagrams and decisions.",
    discussion: """
      A node answers only its own machine, unless it runs with --trace-from any.

      \(ClientOptions.commonHelp)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Option(help: ArgumentHelp("How far back, such as 60s; 10m at most.", valueName: "time")) var last = "60s"
  @Option(help: ArgumentHelp("Only events about this member, by name or address.", valueName: "member"))
  var about: String?
  @Flag(help: "Print JSON, as the node sends it.") var json = false
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    let time = try OptionValue(last, of: "--last").time(in: WaitTime.traceRange)
    try await trust.withClient(addresses) { client in
      let lines = try await client.trace(last: time, about: about, as: json ? .json : .text)
      if json {
        // The lines are one object, so a trace that breaks off must print only its failure.
        let allLines: [String] = try await lines.reduce(into: []) { $0.append($1) }
        try Terminal.printResult(allLines.joined(separator: "\n"))
        return
      }
      for try await line in lines {
        let isOutputOpen = try Terminal.printResult(line)
        guard isOutputOpen else { return }
      }
    }
  }
}
