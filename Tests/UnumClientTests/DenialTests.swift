// Requests that are turned away: by a node that keeps its cluster's name secret, or by a proxy.

import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct DenialTests {
  enum Call: CaseIterable {
    case read, write, watch, choiceOfCluster

    func make(with client: ClusterClient) async throws {
      switch self {
      case .read: _ = try await client.read()
      case .write: _ = try await client.set(5)
      case .watch: _ = try await client.firstWatched()
      case .choiceOfCluster: try await client.chooseCluster()
      }
    }
  }

  /// A node that wants a token for everything but `/readyz`, and never names its cluster.
  private func nodeWithTokens(state: String = "ready") async throws -> FakeNode {
    let fields = "Unum-State: \(state)\r\n"
    return try await FakeNode(.notANode(401, fields: fields), readyz: .notANode(200, fields: fields))
  }

  private func openNode() async throws -> FakeNode {
    let stream = FakeNode.Reply.head() + "event: value\ndata: {\"generation\":1,\"value\":5}\n\n"
    return try await FakeNode { $0.contains("/watch") ? .stream(stream) : .value(5) }
  }

  @Test(arguments: Call.allCases, ["ready", "cut_off"])
  func `an anonymous client stops at the first denial`(call: Call, state: String) async throws {
    let denying = try await nodeWithTokens(state: state)
    let open = try await openNode()
    defer { withExtendedLifetime(denying) {} }

    let error = await #expect(throws: StoreError.self) {
      try await call.make(with: client(denying.address, open.address))
    }

    #expect(error?.refusal?.status == 401)
    #expect(open.writeCount == 0)
  }

  @Test func `an anonymous hedged request ends at a denial, although another node may still respond`() async throws {
    struct DenialPassedOver: Error {}
    let denying = try await nodeWithTokens()
    let silent = try await FakeNode(always: .hold(""))
    defer { withExtendedLifetime((denying, silent)) {} }
    let client = try client(denying.address, silent.address)

    let error = await #expect(throws: StoreError.self) {
      try await client.hedge(every: .seconds(1)) { node throws(StoreError) in
        try await node.readLinearizable()
      } onFailure: { _, _ in
        throw DenialPassedOver()
      }
    }

    #expect(error?.refusal?.status == 401)
  }

  @Test(arguments: [(token: "secret", cluster: nil), (token: nil, cluster: FakeNode.cluster)] as [(String?, String?)])
  func `a client with a token or its cluster's name goes on`(token: String?, cluster: String?) async throws {
    let denying = try await nodeWithTokens()
    let open = try await openNode()
    let client = try client(denying.address, open.address, token: token) { $0.cluster = cluster }

    _ = try await client.set(5)

    #expect(denying.writeCount == 1)
    #expect(open.writeCount == 1)
  }

  @Test func `an anonymous watch keeps waiting for the node that denied it, even while that node is down`() throws {
    let (denying, open) = (try Endpoint("a"), try Endpoint("b"))
    var machine = WatchStateMachine(cluster: nil, last: nil, retriesAtStart: true, at: .now)
    _ = machine.update([denying, open], at: .now)
    try machine.partReceived(.head(NodeHeaders(state: .ready, cluster: "other")), from: open)

    for cause in [NodeError.Cause.notANode(status: 401), .nobodyListens] {
      var failure = NodeError(denying, cause)
      failure.wasAnonymous = true
      _ = machine.streamEnded(from: denying, with: failure)
      _ = try machine.nextEvent(at: .now)
    }

    #expect(machine.cluster == nil)
  }

  @Test(arguments: [
    (status: 401, location: "", code: StoreError.Code.unavailable, text: "wants credentials"),
    (status: 407, location: "", code: .unavailable, text: "wants credentials"),
    (status: 403, location: "", code: .unavailable, text: "forbids /set/5; ask a node"),
    (status: 308, location: "https://HOST:8443/set/5", code: .unavailable, text: "use https://HOST:8443"),
    (status: 303, location: "https://HOST/error", code: .unknown, text: "status 303"),
    (status: 308, location: "https://other/set/5", code: .unknown, text: "status 308"),
    (status: 308, location: "http://HOST/set/5", code: .unknown, text: "status 308"),
    (status: 404, location: "", code: .unknown, text: "status 404"),
  ])
  func `only a proxy's refusal or redirect to https means not written`(
    status: Int, location: String, code: StoreError.Code, text: String
  ) async throws {
    let host = "127.0.0.1"
    let fields = "Location: \(location.replacing("HOST", with: host))\r\n"
    let proxy = try await FakeNode(host: host) { _ in .notANode(status, fields: fields) }

    let error = try await #require(throws: StoreError.self) { try await client(proxy.address).set(5) }

    #expect(error.code == code)
    #expect(error.description.contains(text.replacing("HOST", with: host)))
    #expect(proxy.writeCount == 1)
  }
}
