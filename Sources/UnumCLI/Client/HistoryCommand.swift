// `unum history`: who wrote what, when, and what was overwritten.
//
// Only the node that accepted a write knows its client and whether it was overwritten, so the command asks all members.

import ArgumentParser
import Unum
import UnumClient
import UnumText

/// Prints the members' histories as one list.
struct HistoryCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "history", abstract: "Print who wrote what, and what was overwritten.",
    discussion: """
      It asks all active members, and warns of those that do not answer. If the node that you name uses TLS, it asks \
      the others over TLS, on the same port. If the nodes require tokens, it needs the admin scope.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Print the list as JSON.") var json = false
  @OptionGroup var trust: TrustOptions

  /// How many nodes are asked at once. Each takes a file descriptor, and one that hangs delays its batch for five
  /// seconds.
  private static let batchSize = 32

  func run() async throws {
    try await ClusterClient.run(addresses, trust: trust, json: json) { client in
      let members = try await client.members().members.filter(\.isActive)
      let named = await client.clientsOfEachNode()
      var answers = await ask(named)
      // If all that the user named refuse, so would the others.
      if answers.histories.isEmpty, let error = named.compactMap({ answers.errors[$0.addresses[0]] }).first {
        throw error
      }
      let others = members.filter { answers.histories[$0.address.description] == nil }
      let securePort = answers.histories.values.compactMap(\.httpsPort).min()
      // Behind a TLS-terminating proxy, we have no route to the others that keeps the token secret.
      let isProxied = securePort == nil && client.addresses.contains { $0.hasPrefix("https://") }
      if !isProxied {
        let urls = others.compactMap { $0.url(securePort: securePort) }
        answers = await ask(urls.compactMap { try? ClusterClient(of: $0, like: client) }, adding: answers)
      }
      for member in others where answers.histories[member.address.description] == nil {
        let error = member.url(securePort: securePort).flatMap { answers.errors[$0] }
        let why = error.map { "\($0)" } ?? "add its address to the command"
        Terminal.printError("the list lacks what \(UntrustedText.name(member.name)) knows: \(why)")
      }
      let entries = HistoryEntry.merged(answers.histories.values.flatMap(\.entries))
      try Terminal.answer(json ? JSON.text(["entries": entries]) : String(HistoryEntry.table(entries).dropLast()))
    }
  }

  /// Histories by the address at which their node gossips, and errors by the address that was asked.
  private struct Answers {
    var histories: [String: NodeHistory] = [:]
    var errors: [String: any Error] = [:]
  }

  private func ask(_ nodes: [ClusterClient], adding earlier: Answers = Answers()) async -> Answers {
    var answers = earlier
    for start in stride(from: 0, to: nodes.count, by: Self.batchSize) {
      await withTaskGroup(of: (String, Result<NodeHistory, any Error>).self) { tasks in
        for node in nodes[start...].prefix(Self.batchSize) {
          tasks.addTask { (node.addresses[0], await history(at: node)) }
        }
        for await (address, result) in tasks {
          switch result {
          case .success(let history): answers.histories[history.address] = history
          case .failure(let error): answers.errors[address] = error
          }
        }
      }
    }
    return answers
  }

  private struct Unreadable: Error, CustomStringConvertible {
    let description: String
  }

  private func history(at node: ClusterClient) async -> Result<NodeHistory, any Error> {
    do {
      let text = try await node.history(as: .json)
      return JSON.value(NodeHistory.self, from: text).map { .success($0) }
        ?? .failure(Unreadable(description: "the answer of \(node.addresses[0]) is not a history"))
    } catch {
      return .failure(error)
    }
  }
}

extension Member {
  /// The member's HTTP address; nil if other machines cannot reach that.
  func url(securePort: UInt16?) -> String? {
    guard httpPort != 0 else { return nil }
    var target = address
    target.port = securePort ?? httpPort
    return securePort == nil ? "\(target)" : "https://\(target)"
  }
}
