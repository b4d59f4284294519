// `unum members`: the member list once, or each change of it.

import ArgumentParser
import Unum
import UnumClient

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
    try await options.withClient(addresses) { client in
      guard !watch else { return try await follow(client) }
      try Terminal.answer(try await client.members(as: options.json ? .json : .text))
    }
  }

  /// Prints the changes for as long as somebody reads them. If a stream ends, the best node continues.
  private func follow(_ client: ClusterClient) async throws {
    var wasAnswered = false
    var isRefused = false
    while true {
      do {
        let events = try await client.events()
        wasAnswered = true
        isRefused = false
        for try await event in events {
          guard let member = event.member else { continue }
          let words = [member.name.map { ForeignText.name($0) }, member.address, member.status.rawValue]
          guard try Terminal.answer(options.json ? event.data : words.compactMap(\.self).joined(separator: " ")) else {
            return
          }
        }
      } catch ClientError.unavailable where wasAnswered {
        // At the start, somebody may have mistyped the address. Later, the nodes will come back.
      } catch ClientError.refused(let refusal) where wasAnswered && refusal.status == 401 {
        // The nodes may get new tokens before we do.
        if !isRefused { Terminal.complain("the node no longer takes the token; trying again") }
        isRefused = true
      } catch let failure as NodeFailure {
        Terminal.complain("\(failure); trying again")
      }
      try await Task.sleep(for: .seconds(1))
    }
  }
}
