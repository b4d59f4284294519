// The `reason` that a failed command gives to scripts.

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
