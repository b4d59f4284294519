// `unum history`: who wrote what, when, and what was overwritten.
//
// Only the node that accepted a write knows its client and whether it was overwritten, so the command asks all members.

import ArgumentParser
import Unum
import UnumClient
import UnumText

struct HistoryCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "history", abstract: "Print who wrote what, and what was overwritten.",
    discussion: """
      It asks all active members, and exits with 1 if one with HTTP does not answer. If the node that you name has TLS, \
      it asks the others over TLS, on the same port. If the nodes require tokens, it needs the admin scope.

      \(ClientOptions.statuses)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Print the list as JSON.") var json = false
  @OptionGroup var trust: TrustOptions

  /// How many nodes are asked at once. Each takes a file descriptor, and one that hangs delays its batch by 5 s.
  private static let batchSize = 32

  func run() async throws {
    try await ClusterClient.run(addresses, trust: trust, json: json) { client in
      let listed = try await client.members()
      let members = listed.filter(\.isActive)
      let named = await client.clientsOfEachNode()
      var answers = await ask(named)
      // If all the nodes that the user named refuse, the other members would too.
      if answers.histories.isEmpty, let error = named.compactMap({ answers.errors[$0.addresses[0]] }).first {
        throw error
      }
      let securePort = answers.histories.values.compactMap(\.httpsPort).min()
      var ways = members.map { (member: $0, clients: $0.clients(like: client, securePort: securePort)) }
      for turn in 0...1 {
        ways.removeAll { answers.histories[$0.member.address.description] != nil }
        answers = await ask(ways.compactMap { $0.clients.dropFirst(turn).first }, adding: answers)
      }
      ways.removeAll { answers.histories[$0.member.address.description] != nil }
      let failed = ways.filter { reportMissing($0, errors: $1.compactMap { answers.errors[$0.addresses[0]] }) }
      warnAboutInactive(among: listed, answers)
      let entries = HistoryEntry.merged(answers.histories.values.flatMap(\.entries))
      try Terminal.answer(json ? JSON.text(["entries": entries]) : String(HistoryEntry.table(entries).dropLast()))
      if !failed.isEmpty { throw ExitCode.failure }
    }
  }

  /// Says why an active member's history is missing. There are no errors if we knew no safe way to ask it.
  /// - Returns: whether that is a failure. It is none for a member without HTTP, such as a node in an application.
  private func reportMissing(_ member: Member, errors: [any Error]) -> Bool {
    let name = UntrustedText.name(member.name)
    let heading = "the list lacks what \(name) knows"
    if member.httpPort == 0, errors.allSatisfy({ ($0 as? StoreError)?.failures.first?.cause == .nobodyListens }) {
      Terminal.printError("warning: \(heading), because it serves no HTTP to other machines")
      return false
    }
    for error in errors { Terminal.printError("\(heading): \(error)") }
    Terminal.printError(
      errors.isEmpty
        ? "\(heading): add its address to the command" : "if \(name) has another address, add that to the command")
    return true
  }

  /// Names the members that we could not ask. One that runs again under its name has usually kept its history.
  private func warnAboutInactive(among members: [Member], _ answers: Answers) {
    let asked = members.filter { $0.isActive || answers.histories[$0.address.description] != nil }
    let absent = Set(members.map(\.name)).subtracting(asked.map(\.name)).sorted()
    guard !absent.isEmpty else { return }
    Terminal.printError("warning: the list lacks who wrote on dead or stopped members: \(UntrustedText.list(absent))")
  }

  /// Histories by their node's gossip address, and errors by the address that was asked.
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

  private struct UnreadableHistoryError: Error, CustomStringConvertible {
    let description: String
  }

  private func history(at node: ClusterClient) async -> Result<NodeHistory, any Error> {
    do {
      let text = try await node.history(as: .json)
      return JSON.value(NodeHistory.self, from: text).map { .success($0) }
        ?? .failure(UnreadableHistoryError(description: "the answer of \(node.addresses[0]) is not a history"))
    } catch {
      return .failure(error)
    }
  }
}
