// Which requests carry the token, where there is no TLS.

import NIOConcurrencyHelpers
import TestHelpers
import Testing
import UnumText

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
    let client = try client("unused", token: "secret") { $0.cluster = FakeNode.cluster }
    let member = try #require(client.member(at: server.address, ip: "127.0.0.1"))

    _ = try? await member.history(as: [String: Int].self)

    #expect(server.requests.map(\.hasToken) == tries)
  }

  @Test(arguments: [(sendsTokenAtOnce: false, tries: [false, true]), (sendsTokenAtOnce: true, tries: [true])])
  func `a stream gets its token, and can be cancelled`(sendsTokenAtOnce: Bool, tries: [Bool]) async throws {
    let server = try await server(withoutToken: Self.denial, withToken: .events(of: 5))
    let client = try remoteClient(of: server)
    let (isOpen, wasTokenNeeded) = (NIOLockedValueBox(false), NIOLockedValueBox(false))
    var request = ClientRequest("watch", cluster: client.cluster)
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

  // MARK: Without the cluster's name

  /// A client that has one name for each server, and no cluster.
  private func namelessClient(of servers: [FakeNode]) throws -> ClusterClient {
    let hosts = servers.indices.map { "remote\($0)" }
    return try client(token: "secret") { configuration in
      configuration.addresses = zip(servers, hosts).map { $0.address.replacing("127.0.0.1", with: $1) }
      for host in hosts { configuration.http.dnsOverride[host] = "127.0.0.1" }
    }
  }

  private func staleServer() async throws -> FakeNode {
    try await server(withoutToken: Self.denial.fromOtherCluster, withToken: Self.denial.fromOtherCluster)
  }

  @Test(arguments: [denial, .notANode(401)], [true, false])
  func `a lone address gets the token with the second request`(reply: FakeNode.Reply, isWrite: Bool) async throws {
    let server = try await server(withoutToken: reply)
    let client = try namelessClient(of: [server])

    if isWrite { try await client.set(5) } else { _ = try await client.read() }

    #expect(server.requests.map(\.hasToken) == [false, true])
  }

  @Test(arguments: [0, 1, 2])
  func `a status gives the token only to the cluster on which two addresses agree`(staleIndex: Int) async throws {
    var member = Member(name: "n1", address: Address(ipv4: 0x0A00_0001, port: 7946))
    member.isSelf = true
    let report = ClusterStatus(
      cluster: FakeNode.cluster, size: nil, stamp: .initial, timeLeft: nil, members: [member], own: [], voters: [],
      proposer: nil)
    let reply = FakeNode.Reply.node(200, JSON.text(report))
    let (reporter, other) = (
      try await server(withoutToken: Self.denial, withToken: reply),
      try await server(withoutToken: Self.denial, withToken: reply)
    )
    let stale = try await staleServer()
    var servers = [reporter, other]
    servers.insert(stale, at: staleIndex)

    let status = try await namelessClient(of: servers).status()

    #expect(stale.requests.map(\.hasToken) == [false])
    #expect(other.requests.map(\.hasToken) == [false, true])
    try #require(status.problems.count == 1)
    #expect(status.problems[0].description.contains("belongs to another cluster"))
  }

  @Test func `a status that fails names the other cluster, and asks for no token there`() async throws {
    let refusing = try await server(withoutToken: Self.denial, withToken: Self.denial)
    let stale = try await staleServer()

    let error = try await #require(throws: StoreError.self) {
      try await namelessClient(of: [refusing, stale]).status()
    }

    #expect(error.failures.map(\.verdict) == [.otherCluster, .denied])
  }

  @Test func `a status gives its token to the second address if the first has failed`() async throws {
    let broken = try await server(withoutToken: .close(""))
    let refusing = try await server(withoutToken: Self.denial, withToken: Self.denial)

    _ = try? await namelessClient(of: [broken, refusing]).status()

    #expect(refusing.requests.map(\.hasToken) == [false, true])
  }

  @Test func `most nodes of the first name choose a status's cluster, however many a later name has`() {
    let first = ["staging", "shop", "shop"].map { ClusterEvidence.cluster($0, address: "first") }
    let later = Array(repeating: ClusterEvidence.cluster("test", address: "later"), count: 5)

    #expect(([.nothing] + first + later).clusterByAllAnswers == "shop")
  }

  @Test func `a read that waits for a silent address asks only one node of a later name`() throws {
    let name = try Endpoint("name")
    let pool = try client("unused").transport.connections
    let endpoints = [SimulatedCall.endpoints[0]] + (1...5).map { name.pinned(to: "10.0.1.\($0)", with: pool) }
    let nodes = Array(repeating: SimulatedNode(behaviour: .sound, needsToken: true), count: 5)

    let call = SimulatedCall(.read, [SimulatedNode(behaviour: .hung)] + nodes, cluster: nil, endpoints: endpoints)

    #expect(call.probes.map(\.index) == [0, 1, 1])
    #expect(call.server == 1)
  }

  @Test func `a watch gives the token only to the cluster that it has chosen`() async throws {
    let sound = try await server(withoutToken: Self.denial, withToken: .events(of: 5))
    let stale = try await staleServer()
    let events = try namelessClient(of: [sound, stale]).watchWithWarnings().makeAsyncIterator()

    #expect(try await events.next() == .value(Stamp(generation: 5, value: 5)))
    guard case .warning(.otherCluster) = try await events.next() else {
      Issue.record("the watch does not warn of the stale address")
      return
    }

    #expect(sound.requests.map(\.hasToken) == [false, true])
    #expect(sound.targets.map { $0.contains("cluster=") } == [false, true])
    #expect(stale.requests.allSatisfy { !$0.hasToken })
  }
}

extension String {
  fileprivate var hasToken: Bool { contains("Authorization: Bearer ") }
}
