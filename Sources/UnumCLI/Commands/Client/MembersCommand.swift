// `unum members`: prints the member list once, or each change to it.

import ArgumentParser
import Unum
import UnumClient
import UnumText

struct MembersCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "Print what a running node knows about the members.",
    discussion: ClientOptions.statuses)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "List the members that are gone even in a long table.") var all = false
  @Flag(help: "Print a line for each member, and for each change, until Ctrl-C.") var watch = false
  @OptionGroup var options: ClientOptions

  func run() async throws {
    try await options.withClient(addresses) { client in
      guard !watch else { return try await follow(client) }
      try Terminal.answer(try await client.members(as: options.json ? .json : .text, showsAll: all))
    }
  }

  private static func line(_ change: MemberEvent) -> String {
    switch change {
    case .changed(let member): "\(UntrustedText.name(member.name)) \(member.address) \(member.status.rawValue)"
    case .forgotten(let address): "\(address) forgotten"
    }
  }

  /// Prints changes until the reader closes the pipe. When a stream ends, reconnects to the best node.
  private func follow(_ client: ClusterClient) async throws {
    var wasAnswered = false
    var isRefused = false
    while true {
      do {
        let events = try await client.eventsOfBestNode().events
        wasAnswered = true
        isRefused = false
        for try await event in events {
          guard let change = event.member else { continue }
          guard try Terminal.answer(options.json ? event.data : Self.line(change)) else { return }
        }
      } catch let error as StoreError where wasAnswered && error.code.isRetryable {
        // Retry, because the nodes will come back. A node has answered before, so the address is not a typo.
      } catch let error as StoreError where wasAnswered && error.refusal?.status == 401 {
        // The nodes may get new tokens before we do.
        if !isRefused { Terminal.printError("the node no longer takes the token; trying again") }
        isRefused = true
      } catch let failure as NodeError {
        Terminal.printError("\(failure); trying again")
      }
      try await Task.sleep(for: .seconds(1))
    }
  }
}
