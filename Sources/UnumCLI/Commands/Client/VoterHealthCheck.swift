// `unum health --voter`: whether a named voter holds its seat. A script that replaces voters waits for this.
//
// Only the voter's own report counts. For some seconds after a replacement, other nodes may still report what they knew
// of the old process. We first make a linearizable read on the voter. A successful read proves that the voter knows the
// configuration that a quorum has agreed on, so its next report is up to date.

import ArgumentParser
import Unum
import UnumClient
import UnumText

struct VoterHealthCheck {
  let name: String
  /// A client of the nodes that the user has named.
  let client: ClusterClient

  private struct NotVotingError: Error {
    let reason: String
  }

  private var shownName: String { UntrustedText.name(name) }

  /// Why the voter does not hold its seat, or why that is unknown; nil if it holds its seat.
  /// - Throws: a `StoreError` if a node refuses the request itself, for example without a token.
  func failure() async throws -> CommandError? {
    do {
      try await check(at: findVoter())
      return nil
    } catch let error as NotVotingError {
      return CommandError(exitCode: .failure, reason: "not_voting", detail: "not voting: \(error.reason)")
    } catch let error as StoreError where error.code.isRetryable {
      return CommandError(error, detail: "not voting: \(error.failures.formatted)")
    }
  }

  /// Returns a client of the voter itself: one of the given nodes, or else the active member with the voter's name.
  private func findVoter() async throws -> ClusterClient {
    for node in try await client.clientsOfEachNode() {
      if let status = try? await node.localStatus(), isFromVoter(status) { return node }
    }
    let status = try await client.localStatus()
    try requireUniqueVoter(in: status)
    guard let member = status.members.first(where: { $0.isActive && $0.name == name }) else {
      throw NotVotingError(reason: "\(shownName) is down or unreachable")
    }
    // The user may have meant the token only for loopback, so we send it to another machine only over TLS.
    let wouldExposeToken = client.hasToken && status.node.httpsPort == nil
    let addressNeeded = NotVotingError(
      reason: "unknown, because \(shownName) itself must be asked; add its address to the command")
    if wouldExposeToken { throw addressNeeded }
    let candidates = member.clients(like: client, securePort: status.node.httpsPort)
    guard let lastCandidate = candidates.last else { throw addressNeeded }
    for candidate in candidates.dropLast() {
      let response = try? await candidate.localStatus()
      if response != nil { return candidate }
    }
    // If this one does not respond either, `check(at:)` will report its error.
    return lastCandidate
  }

  private func check(at voter: ClusterClient) async throws {
    // The voter's report may be stale until after the read. We ask before the read only for a clearer error message.
    try await requireVoting(at: voter)
    _ = try await voter.readLinearizable()
    try await requireVoting(at: voter)
    try await requireReady(voter)
  }

  private func requireReady(_ voter: ClusterClient) async throws {
    // The request throws if the node is not ready.
    _ = try await voter.requireReady()
  }

  private func requireVoting(at voter: ClusterClient) async throws {
    let status = try await voter.localStatus()
    guard isFromVoter(status) else {
      throw NotVotingError(reason: "the node at \(voter.addresses.joined()) is not \(shownName)")
    }
    if let reason = try requireUniqueVoter(in: status).reasonForNotVoting { throw NotVotingError(reason: reason) }
  }

  private func isFromVoter(_ status: ClusterStatus) -> Bool { status.members.contains { $0.isSelf && $0.name == name } }

  /// Throws unless exactly one voter has the name. Returns that voter.
  @discardableResult
  private func requireUniqueVoter(in status: ClusterStatus) throws -> VoterStatus {
    guard !status.voters.isEmpty else { throw NotVotingError(reason: "the cluster has no voters (VOTERS)") }
    guard let voter = status.voters.first(where: { $0.name == name }) else {
      throw NotVotingError(
        reason: "\(shownName) is not among the voters, which are \(UntrustedText.list(status.voters.map(\.name)))")
    }
    let membersWithName = status.members.count { $0.isActive && $0.name == name }
    guard membersWithName <= 1 else {
      throw NotVotingError(reason: "several live members are named \(shownName); stop all but one")
    }
    return voter
  }
}
