// `unum health --voter`: whether a named voter holds its seat. A script that replaces voters waits for this.
//
// Only the voter's own report counts. For some seconds after a replacement, other nodes may still report what they knew
// of the old process. The report must follow a linearizable read on that voter, which proves that it knows the
// configuration that a quorum has agreed on.

import Unum
import UnumClient
import UnumHTTP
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
  func problem() async throws -> String? {
    do {
      try await check(at: find())
      return nil
    } catch let failure as NotVotingError {
      return failure.reason
    } catch let error as StoreError where error.code.isRetryable {
      return error.failures.map(\.description).joined(separator: "; ")
    }
  }

  /// Returns a client of the voter itself: one of the given nodes, or else the active member with the voter's name.
  private func find() async throws -> ClusterClient {
    for one in await client.clientsOfEachNode() {
      if let list = try? await one.members(), isOwn(list) { return one }
    }
    let list = try await client.members()
    _ = try state(in: list)
    guard let member = list.members.first(where: { $0.isActive && $0.name == name }) else {
      throw NotVotingError(reason: "\(shownName) is away")
    }
    // A token that was meant for loopback must not travel without TLS.
    let ways = client.hasToken && list.httpsPort == nil ? [] : member.clients(like: client, securePort: list.httpsPort)
    for way in ways.dropLast() where (try? await way.members()) != nil { return way }
    guard let last = ways.last else {
      throw NotVotingError(reason: "unknown, because \(shownName) itself must be asked; add its address to the command")
    }
    return last
  }

  private func check(at voter: ClusterClient) async throws {
    // The first check only gives a better error message than the read would.
    try await requireVoting(at: voter)
    _ = try await voter.readLinearizable()
    try await requireVoting(at: voter)
    _ = try await voter.readiness()
  }

  private func requireVoting(at voter: ClusterClient) async throws {
    let list = try await voter.members()
    guard isOwn(list) else {
      throw NotVotingError(reason: "another node than \(shownName) answers at \(voter.addresses.joined())")
    }
    let state = try state(in: list)
    guard state == .voting else {
      throw NotVotingError(reason: "\(shownName) reports its own state as \(state.inWords)")
    }
  }

  private func isOwn(_ list: MemberList) -> Bool { list.members.contains { $0.isSelf && $0.name == name } }

  private func state(in list: MemberList) throws -> VoterState {
    guard let consensus = list.consensus else { throw NotVotingError(reason: "the cluster has no voters (VOTERS)") }
    guard let voter = consensus.voters.first(where: { $0.name == name }) else {
      throw NotVotingError(
        reason: "\(shownName) is not among the voters, which are \(UntrustedText.list(consensus.voters.map(\.name)))")
    }
    guard !consensus.duplicated.contains(name) else {
      throw NotVotingError(reason: "several live members are named \(shownName); stop all but one")
    }
    return voter.state
  }
}
