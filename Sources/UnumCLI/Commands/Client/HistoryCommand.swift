// `unum history`: who wrote what, when, and what was overwritten.
//
// Only the node that accepted a write knows who sent the write and whether it was overwritten. The command therefore
// asks all members. With tokens, it sends its admin token to each of them.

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

  /// How many nodes are asked at once. Each takes a file descriptor, and one that hangs keeps it for 5 s.
  private static let maximumOpenRequests: Int = 32

  func run() async throws {
    try await trust.withClient(addresses) { client in
      let view = try await client.localStatus()
      let members = view.members
      // Only a status counts the members that other nodes know of. It may take seconds, so it runs beside the rest.
      async let status = try? client.status()
      var responses = try await askNamedNodes(of: client)
      let missing = await askMembers(members.filter(\.isActive), through: client, into: &responses)
      let failure = report(missing, responses, hasToken: client.hasToken)
      warnAboutUnasked(besides: members, in: await status ?? view, responses)
      let entries = HistoryEntry.merged(responses.histories.values.flatMap(\.entries))
      if json {
        try Terminal.printResult(JSON.text(merging: ["entries": entries], failure))
      } else {
        let table = HistoryEntry.table(entries, hasVoters: members.contains { $0.role != nil })
        // The table ends with a newline of its own.
        try Terminal.printResult(String(table.dropLast()))
      }
      if let failure { throw failure.exitCode }
    }
  }

  /// Asks the nodes that the user has named. Throws if all of them refuse, because the other members would too.
  private func askNamedNodes(of client: ClusterClient) async throws -> Responses {
    let nodes = await client.eachNode()
    let responses = await ask(nodes)
    guard !responses.histories.isEmpty else { throw StoreError(afterAll: responses.failures(of: nodes)) }
    return responses
  }

  /// A member, and the clients that may reach it, the most likely first.
  private struct Target {
    let member: Member
    let clients: [NodeClient]
  }

  /// Asks the members whose history is missing, and returns those whose history is still missing afterwards.
  private func askMembers(_ members: [Member], through client: ClusterClient, into responses: inout Responses) async
    -> [Target]
  {
    let securePort = responses.histories.values.compactMap(\.httpsPort).min()
    var missing = members.map { Target(member: $0, clients: $0.clients(through: client, securePort: securePort)) }
    missing.removeAll { responses.hasHistory(of: $0.member) }
    let attemptCount = missing.map(\.clients.count).max() ?? 0
    for attempt in 0..<attemptCount {
      // A member's clients differ only in the host's name, so after a timeout the others would time out too.
      let responsive = missing.filter { !responses.failures(of: $0.clients).contains(where: \.isTimeout) }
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

    /// `failures` is empty if the member was never asked, because we knew no safe way to reach it.
    init(of member: Member, failures: [NodeError], hasToken: Bool) {
      let foundNoServer = failures.allSatisfy { $0.cause == .nobodyListens }
      let isDenied = failures.contains { $0.verdict == .denied && $0.reason != .tlsNeeded }
      if member.httpPort == nil, foundNoServer {
        self = .noHTTP
      } else if isDenied {
        self = hasToken ? .tokenRefused : .tokenNeeded
      } else if let firstFailure = failures.first {
        // The names were guesses, so any other failure says more than a certificate for another name.
        let failure = failures.first { $0.cause != .certificate(.otherName) } ?? firstFailure
        self = .failed(failure.description)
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
      Gap(of: target.member, failures: responses.failures(of: target.clients), hasToken: hasToken)
    }
    let messages = targetsByGap.map { gap, targets in gap.message(about: UntrustedText.list(targets.map(\.member.name)))
    }
    for message in messages.sorted() { Terminal.printError(message) }
    guard targetsByGap.keys.contains(where: { $0 != .noHTTP }) else { return nil }
    let failures = responses.failures(of: missing.flatMap(\.clients))
    let detail = messages.sorted().joined(separator: "; ")
    return CommandError(exitCode: .failure, reason: "incomplete", detail: detail, failures: failures)
  }

  /// Warns of the members that we could not ask: those that are listed, and those that the status counts as missing. A
  /// member that has restarted under the same name is left out, because it has usually kept its history.
  private func warnAboutUnasked(besides members: [Member], in status: ClusterStatus, _ responses: Responses) {
    let warning = "warning: the history lacks who wrote on"
    let missing = status.missingNodes
    let listed = members + status.members
    let asked = members.filter(\.isActive) + listed.filter(responses.hasHistory)
    let absent = Set(listed.map(\.name) + missing.names).subtracting(asked.map(\.name)).sorted()
    if !absent.isEmpty { Terminal.printError("\(warning) dead or stopped members: \(UntrustedText.list(absent))") }
    let unnamedCount = missing.count - missing.names.count
    guard unnamedCount > 0 else { return }
    let unnamed = unnamedCount == 1 ? "1 missing member" : "\(unnamedCount) missing members"
    Terminal.printError("\(warning) \(unnamed) that \(UntrustedText.name(status.reporterName)) cannot name")
  }

  /// Histories by their node's gossip address, and failures by the address that was asked.
  private struct Responses {
    var histories: [String: NodeHistory] = [:]
    var failures: [String: NodeError] = [:]

    mutating func record(_ result: Result<NodeHistory, NodeError>) {
      switch result {
      case .success(let history): histories[history.address] = history
      case .failure(let failure): failures[failure.address] = failure
      }
    }

    func hasHistory(of member: Member) -> Bool { histories[member.address.description] != nil }

    func failures(of nodes: [NodeClient]) -> [NodeError] { nodes.compactMap { failures[$0.address] } }
  }

  private func ask(_ nodes: [NodeClient], adding earlier: Responses = Responses()) async -> Responses {
    var responses = earlier
    await withTaskGroup(of: Result<NodeHistory, NodeError>.self) { tasks in
      for (index, node) in nodes.enumerated() {
        if index >= Self.maximumOpenRequests, let result = await tasks.next() { responses.record(result) }
        tasks.addTask { await history(at: node) }
      }
      for await result in tasks { responses.record(result) }
    }
    return responses
  }

  private func history(at node: NodeClient) async -> Result<NodeHistory, NodeError> {
    do {
      return .success(try await node.history(as: NodeHistory.self))
    } catch {
      return .failure(error)
    }
  }
}
