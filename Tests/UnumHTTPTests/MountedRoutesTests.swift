// The routes, mounted in an application's own router. `Tests/System` tests them as the program serves them.
//
// A stamp is written `generation.value`, and a new node holds 0.42. The path of a notify is `/notify/value/generation`.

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
import UnumCore
import UnumHummingbird

@testable import UnumHTTP

extension HTTPField.Name {
  fileprivate static let unumState = Self("Unum-State")!
  fileprivate static let unumCluster = Self("Unum-Cluster")!
  fileprivate static let unumSignature = Self("Unum-Signature")!
  fileprivate static let unumAddress = Self("Unum-Address")!
  fileprivate static let unumWantAddress = Self("Unum-Want-Address")!
}

extension TestClientProtocol {
  fileprivate func get(_ uri: String) async throws -> TestResponse { try await execute(uri: uri, method: .get) }
  fileprivate func post(_ uri: String) async throws -> TestResponse { try await execute(uri: uri, method: .post) }
}

extension TestResponse {
  fileprivate var text: String { String(buffer: body) }
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct MountedRoutesTests {
  private let token = String(repeating: "w", count: 24)

  /// Runs an application that has a node, its routes under `/unum`, and a route of its own.
  private func withApplication(
    keys: ClusterKeys? = nil, _ configuration: UnumRoutes.Configuration = .init(),
    only: Set<Route> = Set(Route.allCases),
    _ test: @Sendable (any TestClientProtocol, UnumNode) async throws -> Void
  ) async throws {
    var settings = UnumNode.Configuration.test()
    settings.keys = keys
    let node = UnumNode(configuration: settings, logger: Log().logger)
    let router = Router(context: PlacedContext<OnLoopback>.self)
    router.get("/hello") { _, _ in "hello \(node.current!.value)" }
    UnumRoutes(node: node, configuration: configuration).add(to: router.group("/unum"), only: only)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      try await node.waitUntilReady()
      try await test(client, node)
    }
  }

  @Test func `the routes work under a prefix, beside the application's own`() async throws {
    try await withApplication(only: [.get, .set]) { client, node in
      let written = try await client.post("/unum/set/5")

      #expect(written.text == "5")
      #expect(written.headers[.eTag] == #""\#(node.heldStamp.generation).5""#)
      #expect(written.headers[.unumState] == "ready")
      #expect(written.headers[.unumCluster] == "unum")
      #expect(try await client.get("/hello").text == "hello 5")
      #expect(try await client.get("/unum/get?sen=1.5").status == .badRequest, "a misspelt parameter")
      #expect(try await client.get("/unum/metrics").status == .notFound, "it was left out")
    }
  }

  @Test func `the flags and the OpenAPI description include the prefix in their links`() async throws {
    try await withApplication { client, _ in
      let flags = try await client.post("/unum/ofrep/v1/evaluate/flags")
      #expect(flags.text.contains(#""requestUri":"/unum/watch?flags""#))

      let description = try await client.get("/unum/openapi.json")
      #expect(description.text.contains(#""servers": [{ "url": "/unum","#))
    }
  }

  @Test func `the history tells the application's writes from a client's`() async throws {
    try await withApplication { client, node in
      try await node.set(7)
      _ = try await client.post("/unum/set/8")

      let history = try await client.get("/unum/history").text
      // Each row has the value, the node and the origin.
      #expect(history.contains(/7 +n1 +written by the application .*\n.* 8 +n1 +written by 127\.0\.0\.1/))
    }
  }

  @Test func `a status request is refused once the server has ended its client's waits`() async throws {
    try await withApplication { _, node in
      let routes = UnumRoutes(node: node)
      let client = Client(address: Address(ipv4: 0x7F00_0001, port: 50_000))
      let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/status")

      let before = await routes.response(to: head, for: .status, argumentCount: 0, body: ByteBuffer(), from: client)
      client.endAllWaits()
      let after = await routes.response(to: head, for: .status, argumentCount: 0, body: ByteBuffer(), from: client)

      #expect(before.status.code == 200)
      #expect(after.status.code == 503)
    }
  }

  @Test func `a long poll ends with a write inside the application`() async throws {
    try await withApplication { client, node in
      async let poll = client.get("/unum/get?after=0.42&wait=300s")
      try await eventually("the poll waits") {
        let metrics = try await client.get("/unum/metrics")
        return metrics.text.contains("\nunum_http_watchers 1\n")
      }

      try await node.set(7)

      #expect(try await poll.text == "7")
    }
  }

  private enum NotifyOutcome { case accepted, refused }

  /// Sends a notify to a new node with these keys and this access, and checks the response and the node's value.
  private func expectNotify(
    _ outcome: NotifyOutcome, keys: ClusterKeys?, access: UnumRoutes.Configuration = .init(), headers: HTTPFields = [:],
    sourceLocation: SourceLocation = #_sourceLocation
  ) async throws {
    try await withApplication(keys: keys, access) { client, node in
      let response = try await client.execute(uri: "/unum/notify/-5/7?notifier=n1", method: .post, headers: headers)
      switch outcome {
      case .accepted:
        #expect(response.status == .ok, sourceLocation: sourceLocation)
        #expect(node.current?.value == -5, sourceLocation: sourceLocation)
      case .refused:
        #expect(response.status == .unauthorized, sourceLocation: sourceLocation)
        #expect(node.current == .initial, sourceLocation: sourceLocation)
      }
    }
  }

  @Test func `an encrypted notify needs no token, and its response reveals no state`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let stamp = Stamp(generation: 7, value: -5)
    let notifyKeys = NotifyKeys(keys.ring, cluster: "unum")
    let body = try #require(notifyKeys.encrypt(NotifyContent(stamp, by: "n2")))
    let access = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write \(token)"))

    try await withApplication(keys: keys, access) { client, node in
      let response = try await client.execute(
        uri: "/unum/notify", method: .post, headers: [.contentType: NotifyBody.mediaType], body: ByteBuffer(bytes: body)
      )
      #expect(response.status == .ok)
      #expect(response.headers[.unumState] == nil)
      #expect(response.headers[.unumAddress] == nil)
      #expect(node.current == stamp)
    }
  }

  @Test(arguments: [true, false])
  func `an encrypted notify that asks gets the node's address, but only with the node's key`(hasKey: Bool) async throws
  {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let senderKeys = hasKey ? keys : try ClusterKeys(text: ClusterKeys.generate())
    let notifyKeys = NotifyKeys(senderKeys.ring, cluster: "unum")
    let body = try #require(notifyKeys.encrypt(NotifyContent(.initial, by: "n2")))
    let headers: HTTPFields = [.contentType: NotifyBody.mediaType, .unumWantAddress: "true"]

    try await withApplication(keys: keys) { client, node in
      let response = try await client.execute(
        uri: "/unum/notify", method: .post, headers: headers, body: ByteBuffer(bytes: body))

      let expected = hasKey ? node.address?.description : nil
      #expect(response.headers[.unumAddress] == expected)
    }
  }

  @Test func `a node with a key accepts a notify only with a signature or a token`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let stamp = Stamp(generation: 7, value: -5)
    let signature = NotifyKeys(keys.ring, cluster: "unum").signature(of: NotifyContent(stamp, by: "n1"))
    let wrongSignature = String(signature.reversed())
    let withTokens = UnumRoutes.Configuration(tokens: try AccessTokens(text: "write \(token)"))

    for access in [UnumRoutes.Configuration(), withTokens] {
      try await expectNotify(.refused, keys: keys, access: access)
      try await expectNotify(.accepted, keys: keys, access: access, headers: [.unumSignature: signature])
      try await expectNotify(.refused, keys: keys, access: access, headers: [.unumSignature: wrongSignature])
    }
    try await expectNotify(.accepted, keys: keys, access: withTokens, headers: [.authorization: "Bearer \(token)"])
    // A node without keys cannot verify the signature.
    try await expectNotify(.refused, keys: nil, access: withTokens, headers: [.unumSignature: signature])
  }

  @Test func `an unsigned notify is accepted if encryption is optional`() async throws {
    try await expectNotify(.accepted, keys: ClusterKeys(text: ClusterKeys.generate(), mode: .prefer))
  }
}
