// The routes in somebody else's router. `Tests/System` has their responses, as the program serves them.

import HTTPTypes
import Hummingbird
import HummingbirdTesting
import Logging
import NIOCore
import NIOHTTP1
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumHummingbird

@testable import UnumHTTP

extension HTTPField.Name {
  fileprivate static let unumState = Self("Unum-State")!
  fileprivate static let unumCluster = Self("Unum-Cluster")!
  fileprivate static let unumSignature = Self("Unum-Signature")!
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct MountedRoutesTests {
  private let token = String(repeating: "w", count: 24)

  /// Runs an application that has a node, its routes under `/unum`, and a route of its own.
  private func run(
    keys: ClusterKeys? = nil, _ configuration: UnumRoutes.Configuration = .init(),
    only: Set<Route> = Set(Route.allCases),
    _ test: @Sendable (any TestClientProtocol, UnumNode) async throws -> Void
  ) async throws {
    var settings = UnumNode.Configuration.test()
    settings.keys = keys
    settings.traceMemory = 1 << 20
    let node = UnumNode(configuration: settings, logger: Log().logger)
    let router = Router()
    router.get("/hello") { _, _ in "hello \(node.current!.value)" }
    UnumRoutes(node: node, configuration: configuration).add(to: router.group("/unum"), only: only)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      try await node.waitUntilReady()
      try await test(client, node)
    }
  }

  @Test func `the routes work under a prefix, beside the application's own`() async throws {
    try await run(only: [.get, .set, .trace]) { client, _ in
      let written = try await client.execute(uri: "/unum/set/5", method: .post)
      #expect(String(buffer: written.body) == "5" && written.headers[.eTag] == #""1.5""#)
      #expect(written.headers[.unumState] == "ready" && written.headers[.unumCluster] == "unum")
      #expect(String(buffer: try await client.execute(uri: "/hello", method: .get).body) == "hello 5")
      #expect(try await client.execute(uri: "/unum/get?sen=1.5", method: .get).status == .badRequest)
      #expect(try await client.execute(uri: "/unum/metrics", method: .get).status == .notFound, "it was left out")
      #expect(
        try await client.execute(uri: "/unum/trace", method: .get).status == .forbidden,
        "the client's address is unknown")
    }
  }

  @Test func `flags name their stream under the prefix, and the history knows the application's writes`() async throws {
    try await run { client, node in
      let flags = try await client.execute(uri: "/unum/ofrep/v1/evaluate/flags", method: .post)
      #expect(String(buffer: flags.body).contains(#""requestUri":"/unum/watch?flags""#))
      let description = try await client.execute(uri: "/unum/openapi.json", method: .get)
      #expect(String(buffer: description.body).contains(#""servers": [{ "url": "/unum","#))
      try await node.set(7)
      _ = try await client.execute(uri: "/unum/set/8", method: .post)
      let history = String(buffer: try await client.execute(uri: "/unum/history", method: .get).body)
      #expect(history.contains(/7 +n1 +written by the application .*\n.* 8 +n1 +written by a client/))
    }
  }

  @Test func `a status does not wait for its round once the server ends the waits`() async throws {
    try await run { _, node in
      let (routes, client) = (UnumRoutes(node: node), Client(address: nil))
      let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/status")
      for code in [200, 503] {
        let response = await routes.response(to: head, for: .status, argumentCount: 0, body: ByteBuffer(), from: client)
        #expect(response.status.code == code)
        client.endAllWaits()
      }
    }
  }

  @Test func `a long poll ends with a write inside the application`() async throws {
    try await run { client, node in
      async let poll = client.execute(uri: "/unum/get?after=0.42&wait=300s", method: .get)
      try await eventually("the poll waits") {
        let metrics = try await client.execute(uri: "/unum/metrics", method: .get)
        return String(buffer: metrics.body).contains("\nunum_http_watchers 1\n")
      }
      try await node.set(7)
      #expect(String(buffer: try await poll.body) == "7")
    }
  }

  /// The status of a notify to a node with these keys and rules.
  private func status(_ keys: ClusterKeys?, _ rules: UnumRoutes.Configuration, _ fields: HTTPFields, is expected: Int)
    async throws
  {
    try await run(keys: keys, rules) { client, node in
      let response = try await client.execute(uri: "/unum/notify/-5/7?notifier=n1", method: .post, headers: fields)
      #expect(response.status.code == expected && (node.current!.value == -5) == (expected == 200), "\(fields)")
    }
  }

  @Test func `mounted routes take an encrypted notify without a token, and respond with the status alone`() async throws
  {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let stamp = Stamp(generation: 7, value: -5)
    let body = try #require(NotifyKeys(keys.ring, cluster: "unum").encrypt((stamp, .unknown, "n2")))
    try await run(keys: keys, .init(tokens: try AccessTokens(text: "write \(token)"))) { client, node in
      let response = try await client.execute(
        uri: "/unum/notify", method: .post, headers: [.contentType: NotifyBody.mediaType], body: ByteBuffer(bytes: body)
      )
      #expect(response.status == .ok && response.headers[.unumState] == nil)
      #expect(node.current == stamp)
    }
  }

  @Test func `a node with a key takes notifies from members, and from those with a token`() async throws {
    let key = ClusterKeys.generate()
    let keys = try ClusterKeys(text: key)
    let signature = NotifyKeys(keys.ring, cluster: "unum").signature(
      of: Stamp(generation: 7, value: -5), .unknown, by: "n1")
    let tokens = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write \(token)"))
    for rules in [UnumRoutes.Configuration(), tokens] {
      try await status(keys, rules, [:], is: 401)
      try await status(keys, rules, [.unumSignature: signature], is: 200)
      try await status(keys, rules, [.unumSignature: String(signature.reversed())], is: 401)
    }
    try await status(keys, tokens, [.authorization: "Bearer \(token)"], is: 200)
    try await status(nil, tokens, [.unumSignature: signature], is: 401)
    var open = UnumRoutes.Configuration()
    open.opensNotify = true
    try await status(keys, open, [:], is: 200)
    try await status(try ClusterKeys(text: key, mode: .prefer), UnumRoutes.Configuration(), [:], is: 200)
  }

  @Test(arguments: [[.get, .watch], [.get, .set, .notify]] as [Set<Route>], [false, true])
  func `routes that let anybody write get a warning`(routes: Set<Route>, hasTokens: Bool) throws {
    let log = Log()
    let tokens = hasTokens ? try AccessTokens(text: "write \(token)") : nil
    UnumRoutes(node: UnumNode(logger: log.logger), configuration: .init(tokens: tokens)).add(to: Router(), only: routes)
    let warning = "warning Anyone who can reach /notify or /set can replace the value"
    #expect(log.all.map { $0.hasPrefix(warning) } == (routes.contains(.set) && !hasTokens ? [true] : []))
  }
}
