// `unum history`: who wrote what, when, and what was overwritten.
//
// Only the node that accepted a write knows who sent the write and whether it was overwritten. The command therefore
// asks all members.

import ArgumentParser
import Unum
import UnumClient
import UnumText

struct HistoryCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "history", abstract: "Print who wrote what, and what was overwritten.",
    discussion: """
      Merges the histories of all active members, and exits with 1 if a member that serves HTTP does not answer. With \
      an https address, all members are asked over TLS, on that port. If the nodes require tokens, use an admin token.

      \(ClientOptions.commonHelp)
      """)

  @Argument(help: ArgumentHelp("Nodes to ask.", valueName: "address"), completion: .nothing)
  var addresses: [String] = []
  @Flag(help: "Print the list as JSON.") var json = false
  @OptionGroup var trust: TrustOptions

  /// How many nodes are asked at once. Each takes a file descriptor, and one that hangs delays its batch by 5 s.
  private static let batchSize = 32

  func run() async throws {
    try await trust.withClient(addresses) { client in
      let members = try await client.members()
      var responses = try await askNamedNodes(of: client)
      let missing = await askMembers(members.filter(\.isActive), like: client, into: &responses)
      let failure = report(missing, responses, hasToken: client.hasToken)
      warnAboutInactive(among: members, responses)
      let entries = HistoryEntry.merged(responses.histories.values.flatMap(\.entries))
      if json {
        try Terminal.printResult(JSON.text(merging: ["entries": entries], failure))
      } else {
        // The table ends with a newline of its own.
        try Terminal.printResult(String(HistoryEntry.table(entries).dropLast()))
      }
      if let failure { throw failure.exitCode }
    }
  }

  /// Asks the nodes that the user has named. Throws if all of them refuse, because the other members would too.
  private func askNamedNodes(of client: ClusterClient) async throws -> Responses {
    let nodes = try await client.clientsOfEachNode()
    let responses = await ask(nodes)
    let errors = responses.errors(of: nodes)
    guard responses.histories.isEmpty, let firstError = errors.first else { return responses }
    let failures = errors.compactMap { ($0 as? StoreError)?.failures.last }
    throw failures.isEmpty ? firstError : StoreError(afterAll: failures)
  }

  /// A member, and the clients that may reach it, the most likely first.
  private struct Target {
    let member: Member
    let clients: [ClusterClient]
  }

  /// Asks the members whose history is missing, and returns those whose history is still missing afterwards.
  private func askMembers(_ members: [Member], like client: ClusterClient, into responses: inout Responses) async
    -> [Target]
  {
    let securePort = responses.histories.values.compactMap(\.httpsPort).min()
    var missing = members.map { Target(member: $0, clients: $0.clients(like: client, securePort: securePort)) }
    missing.removeAll { responses.hasHistory(of: $0.member) }
    let attemptCount = missing.map(\.clients.count).max() ?? 0
    for attempt in 0..<attemptCount {
      // A member's clients differ only in the host's name, so after a timeout the others would time out too.
      let responsive = missing.filter { !responses.hasTimeout(at: $0.clients) }
      let clients = responsive.compactMap { $0.clients.dropFirst(attempt).first }
      responses = await ask(clients, adding: responses)
      missing.removeAll { responses.hasHistory(of: $0.member) }
    }
    return missing
  }

  /// Why an active member's history is missing.
  private enum Gap: Hashable {
    case noHTTP, noSafeAddress, tokenNeeded, tokenRefused
    case failed(String)

    /// `errors` is empty if the member was never asked, because we knew no safe way to reach it.
    init(of member: Member, errors: [any Error], hasToken: Bool) {
      let failures = errors.compactMap { ($0 as? StoreError)?.failures.last }
      let foundNoServer = failures.count { $0.cause == .nobodyListens } == errors.count
      let isDenied = failures.contains { $0.verdict == .denied && $0.reason != .tlsNeeded }
      if member.httpPort == nil, foundNoServer {
        self = .noHTTP
      } else if isDenied {
        self = hasToken ? .tokenRefused : .tokenNeeded
      } else if let error = errors.first {
        // The names were guesses, so any other failure says more than a certificate for another name.
        let failure = failures.first { $0.cause != .certificate(.otherName) } ?? failures.first
        self = .failed(failure?.description ?? "\(error)")
      } else {
        self = .noSafeAddress
      }
    }

    func message(about names: String) -> String {
      let outcome = "the history is incomplete"
      return switch self {
      case .noHTTP: "warning: \(outcome): no HTTP port is open to other machines on \(names)"
      case .noSafeAddress: "\(outcome): no safe address is known for \(names). Add one to the command"
      case .tokenNeeded: "\(outcome): an admin token is needed for \(names). Add --token-file"
      case .tokenRefused: "\(outcome): \(names) refused the token"
      case .failed(let cause): "\(outcome): cannot ask \(names) (\(cause)). If it has another address, add that"
      }
    }
  }

  /// Says whose histories are missing, in one line for each cause.
  /// - Returns: the command's failure; nil if only members without HTTP are missing, such as nodes in applications.
  private func report(_ missing: [Target], _ responses: Responses, hasToken: Bool) -> CommandError? {
    let targetsByGap = Dictionary(grouping: missing) { target in
      Gap(of: target.member, errors: responses.errors(of: target.clients), hasToken: hasToken)
    }
    let messages = targetsByGap.map { gap, targets in gap.message(about: UntrustedText.list(targets.map(\.member.name)))
    }
    for message in messages.sorted() { Terminal.printError(message) }
    guard targetsByGap.keys.contains(where: { $0 != .noHTTP }) else { return nil }
    let errors = responses.errors(of: missing.flatMap(\.clients))
    let failures = errors.compactMap { ($0 as? StoreError)?.failures.last }
    let detail = messages.sorted().joined(separator: "; ")
    return CommandError(exitCode: .failure, reason: "incomplete", detail: detail, failures: failures)
  }

  /// Names the members that we could not ask. A member that has restarted under the same name is left out, because
  /// it has usually kept its history.
  private func warnAboutInactive(among members: [Member], _ responses: Responses) {
    let asked = members.filter { $0.isActive || responses.hasHistory(of: $0) }
    let absent = Set(members.map(\.name)).subtracting(asked.map(\.name)).sorted()
    guard !absent.isEmpty else { return }
    Terminal.printError(
      "warning: the history lacks who wrote on dead or stopped members: \(UntrustedText.list(absent))")
  }

  /// Histories by their node's gossip address, and errors by the address that was asked.
  private struct Responses {
    var histories: [String: NodeHistory] = [:]
    var errors: [String: any Error] = [:]

    func hasHistory(of member: Member) -> Bool { histories[member.address.description] != nil }

    func hasTimeout(at nodes: [ClusterClient]) -> Bool {
      let failures = errors(of: nodes).compactMap { ($0 as? StoreError)?.failures.last }
      return failures.contains(where: \.isTimeout)
    }

    func errors(of nodes: [ClusterClient]) -> [any Error] { nodes.compactMap { errors[$0.addresses[0]] } }
  }

  private func ask(_ nodes: [ClusterClient], adding earlier: Responses = Responses()) async -> Responses {
    var responses = earlier
    for start in stride(from: 0, to: nodes.count, by: Self.batchSize) {
      await withTaskGroup(of: (String, Result<NodeHistory, any Error>).self) { tasks in
        for node in nodes[start...].prefix(Self.batchSize) {
          tasks.addTask { (node.addresses[0], await history(at: node)) }
        }
        for await (address, result) in tasks {
          switch result {
          case .success(let history): responses.histories[history.address] = history
          case .failure(let error): responses.errors[address] = error
          }
        }
      }
    }
    return responses
  }

  private struct UnreadableHistoryError: Error, CustomStringConvertible {
    let description: String
  }

  private func history(at node: ClusterClient) async -> Result<NodeHistory, any Error> {
    do {
      let text = try await node.history(as: .json)
      guard let history = JSON.value(NodeHistory.self, from: text) else {
        return .failure(UnreadableHistoryError(description: "the answer of \(node.addresses[0]) is not a history"))
      }
      return .success(history)
    } catch {
      return .failure(error)
    }
  }
}
