// Requests that are turned away: by a node that refuses the token, or by a proxy.

import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct DenialTests {
  enum Call: CaseIterable {
    case read, write, watch

    func make(with client: ClusterClient) async throws {
      switch self {
      case .read: _ = try await client.read()
      case .write: _ = try await client.set(5)
      case .watch: _ = try await client.firstWatched()
      }
    }
  }

  private static func openReply(to request: String) -> FakeNode.Reply {
    let stream = FakeNode.Reply.head() + "event: value\ndata: {\"generation\":1,\"value\":5}\n\n"
    return request.contains("/watch") ? .stream(stream) : .value(5)
  }

  /// A write would refuse the two clusters before it meets the denial.
  @Test(arguments: [Call.read, .watch], [nil, "outdated"])
  func `a denial chooses the cluster`(call: Call, token: String?) async throws {
    let denying = try await FakeNode(.problem(401, "token_needed"))
    let open = try await FakeNode { Self.openReply(to: $0).fromOtherCluster }
    let client = try client(denying.address, open.address, token: token)

    let error = try await #require(throws: StoreError.self) { try await call.make(with: client) }

    #expect(error.code == .refused)
    #expect(error.failures.map(\.address) == [open.address, denying.address])
    #expect(error.failures.first?.cause == .otherCluster(expected: FakeNode.cluster, actual: "other"))
    #expect(client.cluster == nil)
  }

  @Test(arguments: Call.allCases)
  func `a client without a token goes on to an open node of the same cluster`(call: Call) async throws {
    let denying = try await FakeNode(.problem(401, "token_needed"))
    let open = try await FakeNode(Self.openReply)
    defer { withExtendedLifetime((denying, open)) {} }

    try await call.make(with: client(denying.address, open.address))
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
