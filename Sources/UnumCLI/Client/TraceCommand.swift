// `unum trace`: what a node did lately, and why.

import ArgumentParser
import Unum
import UnumCore

/// Prints a node's last minutes.
struct TraceCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "trace",
    abstract: "Print what a running node did lately: each datagram, each decision and its reason.",
    discussion: """
      A node answers only its own machine, unless it runs with --trace-from any.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Option(help: ArgumentHelp("How far back, such as 60s; 10m at most.", valueName: "time")) var last = "60s"
  @Option(help: ArgumentHelp("Only what concerns this member, by name or address.", valueName: "member")) var about:
    String?
  @Flag(help: "Print JSON, as the node sends it.") var json = false

  func run() async throws {
    let client = try NodeClient(addresses)
    var target = "/trace?last=\(TraceCommand.encoded(last))"
    if let about { target += "&about=\(TraceCommand.encoded(about))" }
    let (head, body) = try await ClientOptions.orEnd { () throws(ClientFailure) in
      try await client.ask("GET", target + (json ? "&format=json" : ""), within: .seconds(60))
    }
    let text = body.hasSuffix("\n") ? String(body.dropLast()) : body
    guard head.status == 200 else {
      Terminal.complain(text)
      throw ExitCode(1)
    }
    try Terminal.answer(text)
  }

  /// A value in the query of a URL (RFC 3986, section 2.1).
  static func encoded(_ text: String) -> String {
    text.utf8.map { byte in
      let isPlain = (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte | 0x20) || "-._~:".utf8.contains(byte)
      return isPlain
        ? String(Unicode.Scalar(byte)) : "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
    }.joined()
  }
}
