// Which requests carry the token, where there is no TLS.

import NIOConcurrencyHelpers
import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct WithheldTokenTests {
  private static let denial = FakeNode.Reply.problem(401, "token_needed")

  /// A server that gives this reply to each request without a token, and else the other one.
  private func server(withoutToken reply: FakeNode.Reply, withToken served: FakeNode.Reply = .value(5)) async throws
    -> FakeNode
  {
    try await FakeNode(host: "127.0.0.1") { $0.hasToken ? served : reply }
  }

  /// A client that knows the server by a name, and so takes it for another machine.
  private func remoteClient(of server: FakeNode, token: String? = "secret") throws -> ClusterClient {
    try client(server.address.replacing("127.0.0.1", with: "remote"), token: token) {
      $0.cluster = FakeNode.cluster
      $0.http.dnsOverride = ["remote": "127.0.0.1"]
    }
  }

  @Test(arguments: [denial, .notANode(401)])
  func `each request gets the token only after its own 401`(reply: FakeNode.Reply) async throws {
    let server = try await server(withoutToken: reply)
    let client = try remoteClient(of: server)

    try await client.set(5)
    _ = try await client.read()

    #expect(server.requests.map(\.hasToken) == [false, true, false, true])
  }

  @Test(arguments: [
    .value(5), .problem(403, "tls_needed"), .problem(409, "other_cluster").fromOtherCluster, denial.fromOtherCluster,
    .notANode(200), .notANode(403), .notANode(404), .notANode(407),
  ])
  func `no other answer gets the token`(reply: FakeNode.Reply) async throws {
    let server = try await server(withoutToken: reply)

    _ = try? await remoteClient(of: server).read()

    #expect(server.requests.map(\.hasToken) == [false])
  }

  @Test func `a 401 of another cluster is reported as that cluster`() async throws {
    let server = try await server(withoutToken: Self.denial.fromOtherCluster)

    let error = try await #require(throws: StoreError.self) { try await remoteClient(of: server).read() }

    #expect(error.failures.map(\.cause) == [.otherCluster(expected: FakeNode.cluster, actual: "other")])
  }

  @Test(arguments: [(token: "outdated", tries: [false, true]), (token: nil, tries: [false])])
  func `a 401 is final if there is no other token to try`(token: String?, tries: [Bool]) async throws {
    let server = try await server(withoutToken: Self.denial, withToken: Self.denial)

    let error = try await #require(throws: StoreError.self) { try await remoteClient(of: server, token: token).read() }

    #expect(error.code == .refused)
    #expect(server.requests.map(\.hasToken) == tries)
  }

  @Test func `a given loopback address gets the token at once`() async throws {
    let server = try await server(withoutToken: Self.denial)

    _ = try await client(server.address, token: "secret").read()

    #expect(server.requests.map(\.hasToken) == [true])
  }

  @Test(arguments: [(reply: denial, tries: [false, true]), (reply: .notANode(401), tries: [false])])
  func `a member's address gets the token only if a node asks, even on loopback`(reply: FakeNode.Reply, tries: [Bool])
    async throws
  {
    let server = try await server(withoutToken: reply)
    let member = try #require(try client("unused", token: "secret").member(at: server.address, ip: "127.0.0.1"))

    _ = try? await member.history(as: [String: Int].self)

    #expect(server.requests.map(\.hasToken) == tries)
  }

  @Test(arguments: [(sendsTokenAtOnce: false, tries: [false, true]), (sendsTokenAtOnce: true, tries: [true])])
  func `a stream gets its token, and can be cancelled`(sendsTokenAtOnce: Bool, tries: [Bool]) async throws {
    let server = try await server(withoutToken: Self.denial, withToken: .events(of: 5))
    let client = try remoteClient(of: server)
    let (isOpen, wasTokenNeeded) = (NIOLockedValueBox(false), NIOLockedValueBox(false))
    var request = ClientRequest("watch")
    request.isStream = true
    request.sendsTokenAtOnce = sendsTokenAtOnce
    request.onTokenNeeded = { wasTokenNeeded.withLockedValue { $0 = true } }

    let cancel = client.transport.start(
      request, to: client.resolver.given[0], onPart: { _ in isOpen.withLockedValue { $0 = true } }, onEnd: { _ in })
    try await eventually("the stream is open") { isOpen.withLockedValue { $0 } }
    cancel()

    await server.waitForClosedConnections(server.requests.count)
    #expect(server.requests.map(\.hasToken) == tries)
    #expect(wasTokenNeeded.withLockedValue { $0 } == !sendsTokenAtOnce)
  }
}

extension String {
  fileprivate var hasToken: Bool { contains("Authorization: Bearer ") }
}
