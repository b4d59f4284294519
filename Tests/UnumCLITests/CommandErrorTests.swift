// The `reason` and the exit status that a failed command gives to scripts.

import NIOHTTP1
import Testing

@testable import UnumCLI
@testable import UnumClient

struct CommandErrorTests {
  private static let node = try! Endpoint("a")
  private static let down = NodeError(node, .nobodyListens)
  private static let stranger = NodeError(node, head: NodeHeaders(state: .ready, cluster: "other"), expecting: "shop")

  private static func refusal(_ reason: ErrorReason) -> NodeError {
    let body = #"{"detail":"","reason":"\#(reason.rawValue)"}"#
    let head = NodeHeaders(state: .ready, cluster: "shop")
    return NodeError(node, .refused(NodeRefusal(status: reason.status, body: body, head: head)))
  }

  private static func proxy(_ status: HTTPResponseStatus) -> NodeError {
    NodeError(node, foreignResponse: HTTPResponseHead(version: .http1_1, status: status), to: ClientRequest("get"))
  }

  @Test(arguments: [
    ([proxy(.forbidden)], "forbidden", 1),
    ([proxy(.unauthorized), proxy(.proxyAuthenticationRequired)], "forbidden", 1),
    ([refusal(.forbidden)], "forbidden", 1),
    ([refusal(.tokenNeeded), proxy(.forbidden)], "forbidden", 1),
    ([proxy(.forbidden), down], "unavailable", 2),
    ([proxy(.badGateway)], "unavailable", 2),
  ])
  func `a command is forbidden if every address refuses`(failures: [NodeError], reason: String, status: Int) {
    let error = CommandError(StoreError(afterAll: failures), detail: "")

    #expect(error.reason == reason)
    #expect(error.exitCode.rawValue == Int32(status))
  }

  @Test(arguments: [
    ([down], "unavailable"),
    ([stranger], "other_cluster"),
    ([stranger, down], "unavailable"),
    ([refusal(.tokenNeeded), stranger], "token_needed"),
    ([refusal(.noQuorum), down], "no_quorum"),
    ([refusal(.stalled), down], "stalled"),
    ([refusal(.stalled), refusal(.behind)], "unavailable"),
  ])
  func `the reason is the one that the cluster's nodes have in common`(failures: [NodeError], reason: String) {
    let error = CommandError(StoreError(afterAll: failures), detail: "")

    #expect(error.reason == reason)
  }
}
