// Without tokens, the routes serve only nearby clients. `Tests/System` has clients in other networks; here a client only
// seems to be far away.

import HTTPTypes
import Hummingbird
import HummingbirdTesting
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumCore
import UnumHummingbird

@testable import UnumHTTP

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct NearbyClientsTests {
  private let log = Log()
  private static let refusal =
    "this node has no tokens, so it serves only nearby addresses, and 203.0.113.7 is not one"

  // MARK: Mounted routes

  /// Runs an application with the routes, whose client is at this place.
  private func withClient<Place: ClientPlace & Sendable>(
    _: Place.Type, trusting trusted: [String] = [], keys: ClusterKeys? = nil, tokens: AccessTokens? = nil,
    _ test: @Sendable (any TestClientProtocol, UnumRoutes) async throws -> Void
  ) async throws {
    var settings = UnumNode.Configuration.test()
    settings.trustedNetworks = trusted
    settings.keys = keys
    let node = UnumNode(configuration: settings, logger: log.logger)
    let routes = UnumRoutes(node: node, configuration: .init(tokens: tokens))
    let router = Router(context: PlacedContext<Place>.self)
    routes.add(to: router)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      try await node.waitUntilReady()
      try await test(client, routes)
    }
  }

  private func expectWrite(
    from place: (some ClientPlace & Sendable).Type, trusting trusted: [String] = [], gets status: HTTPResponse.Status,
    sourceLocation: SourceLocation = #_sourceLocation
  ) async throws {
    try await withClient(place, trusting: trusted) { client, routes in
      let response = try await client.execute(uri: "/set/1", method: .post)
      #expect(response.status == status, sourceLocation: sourceLocation)
      #expect(routes.node.current?.value == (status == .ok ? 1 : 42), sourceLocation: sourceLocation)
    }
  }

  @Test func `a client may write from a private network, a Unix socket or a trusted network`() async throws {
    try await expectWrite(from: InPrivateNetwork.self, gets: .ok)
    try await expectWrite(from: OnUnixSocket.self, gets: .ok)
    try await expectWrite(from: FarAway.self, trusting: ["203.0.113.0/24"], gets: .ok)
    try await expectWrite(from: FarAway.self, trusting: ["198.51.100.0/24"], gets: .forbidden)
  }

  @Test func `a client whose address is unknown is served only if anybody is trusted`() async throws {
    try await expectWrite(from: AtUnknownAddress.self, trusting: ["any"], gets: .ok)
    try await expectWrite(from: AtUnknownAddress.self, trusting: ["0.0.0.0/0", "::/0"], gets: .forbidden)
    try await withClient(AtUnknownAddress.self) { client, _ in
      let response = try await client.execute(uri: "/get", method: .get)
      #expect(String(buffer: response.body).contains("serves only nearby addresses, and yours is unknown"))
    }
  }

  @Test func `a distant client gets 403 at every route but the two probes, and is logged once`() async throws {
    try await withClient(FarAway.self) { client, _ in
      for route in Route.allCases {
        let isExempt = route == .livez || route == .readyz
        let methods: [HTTPRequest.Method] = isExempt ? [.get] : [.get, .post, .options]
        for method in methods {
          let response = try await client.execute(uri: route.specification.path, method: method)
          #expect(response.status == (isExempt ? .ok : .forbidden), "\(method) \(route)")
        }
      }
    }

    let line =
      "notice Refused 203.0.113.7, which is not nearby: to let it use HTTP, give this node tokens, or trust its "
      + "network; see the setting tokens, the setting trustedNetworks"
    #expect(log.all.filter { $0.contains("Refused") } == [line])
  }

  @Test func `the refusal names both remedies, and shows no value`() async throws {
    try await withClient(FarAway.self) { client, _ in
      let response = try await client.execute(uri: "/get", method: .get, headers: [.accept: "application/json"])

      let text = String(buffer: response.body)
      #expect(text.contains(#""forbidden""#))
      #expect(text.contains(Self.refusal))
      #expect(text.contains("Give the node tokens, or let it trust your network"))
      #expect(text.contains("the setting tokens, the setting trustedNetworks"))
      #expect(!text.contains("42"))
      #expect(response.headers[.eTag] == nil)
    }
  }

  @Test(arguments: [(trusted: [], isTold: false), (trusted: ["any"], isTold: true)] as [([String], Bool)])
  func `only a nearby client learns why a node is not ready`(trusted: [String], isTold: Bool) async throws {
    try await withClient(FarAway.self, trusting: trusted) { client, routes in
      await routes.node.beginDraining(for: .zero)

      let response = try await client.execute(uri: "/readyz", method: .get)

      let text = String(buffer: response.body)
      #expect(response.status == .serviceUnavailable)
      #expect(text.contains(routes.node.state.description) == isTold)
      #expect(text.contains("only nearby clients learn why") == !isTold)
    }
  }

  @Test func `a proxy's header makes no client nearby, and none distant`() async throws {
    let name = try #require(HTTPField.Name("X-Forwarded-For"))
    try await withClient(FarAway.self) { client, _ in
      let response = try await client.execute(uri: "/get", method: .get, headers: [name: "127.0.0.1"])
      #expect(response.status == .forbidden)
    }
    try await withClient(InPrivateNetwork.self) { client, _ in
      let response = try await client.execute(uri: "/get", method: .get, headers: [name: "203.0.113.7"])
      #expect(response.status == .ok)
    }
  }

  @Test func `with tokens, only they decide`() async throws {
    let token = String(repeating: "w", count: 24)
    try await withClient(FarAway.self, tokens: try AccessTokens(text: "write \(token)")) { client, _ in
      let read = try await client.execute(uri: "/get", method: .get)
      let anonymous = try await client.execute(uri: "/set/0", method: .post)
      let authorized = try await client.execute(
        uri: "/set/1", method: .post, headers: [.authorization: "Bearer \(token)"])

      #expect([read, anonymous, authorized].map(\.status) == [.ok, .unauthorized, .ok])
    }
  }

  @Test(arguments: [true, false])
  func `an encrypted notify from afar is taken, but only with the node's key`(hasKey: Bool) async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let senderKeys = hasKey ? keys : try ClusterKeys(text: ClusterKeys.generate())
    let stamp = Stamp(generation: 7, value: 1)
    let body = try #require(NotifyKeys(senderKeys.ring, cluster: "unum").encrypt(NotifyContent(stamp, by: "n2")))

    try await withClient(FarAway.self, keys: keys) { client, routes in
      let response = try await client.execute(
        uri: "/notify", method: .post, headers: [.contentType: NotifyBody.mediaType], body: ByteBuffer(bytes: body))

      #expect(response.status == (hasKey ? .ok : .unauthorized))
      #expect(routes.node.current == (hasKey ? stamp : .initial))
    }
  }

  @Test func `the media type of an encrypted notify opens no other request`() async throws {
    try await withClient(FarAway.self) { client, routes in
      for uri in ["/notify/1/7", "/set/1"] {
        let response = try await client.execute(uri: uri, method: .post, headers: [.contentType: NotifyBody.mediaType])
        #expect(response.status == .forbidden, "\(uri)")
      }
      #expect(routes.node.current == .initial)
    }
  }

  // MARK: The server's connections

  /// Serves a node's routes on loopback as `UnumServer` does, but takes each client for the distant one.
  private func withDistantConnections(to node: UnumNode, _ test: (_ port: Int) async throws -> Void) async throws {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let (jobs, queue) = AsyncThrowingStream.makeStream(of: ConnectionTable.Job.self)
    let limits = HTTPLimits(openFiles: 1024, watchers: 8, share: nil)
    let table = try await loop.submit {
      let table = ConnectionTable(routes: UnumRoutes(node: node), limits: limits, loop: loop, jobs: queue)
      return NIOLoopBound(table, eventLoop: loop)
    }.get()
    let listener = try await ServerBootstrap(group: loop).childChannelInitializer { channel in
      loop.makeCompletedFuture {
        let connection = HTTPConnection(
          client: Client(address: FarAway.address.flatMap { Address($0) }), table: table.value)
        try channel.pipeline.syncOperations.addHandlers(connection.handlers)
      }
    }.bind(host: "127.0.0.1", port: 0).get()
    let working = Task { for try await job in jobs { await job() } }
    defer { working.cancel() }

    try await test(try #require(listener.localAddress?.port))

    try await listener.close()
  }

  @Test func `the server refuses a distant client too`() async throws {
    let node = UnumNode(configuration: .test(), logger: log.logger)
    async let _ = node.run()
    try await node.waitUntilReady()

    try await withDistantConnections(to: node) { port in
      for line in ["GET /get", "GET /watch", "GET /check/42", "POST /set/1", "POST /notify/1/7", "GET /metrics"] {
        try await RawResponse(to: line, [], atPort: port).expect(status: 403, containing: Self.refusal)
      }
      for line in ["GET /livez", "GET /readyz"] {
        let response = try await RawResponse(to: line, [], atPort: port)
        #expect(response.status == 200, "\(line)")
      }
    }

    #expect(node.current == .initial)
  }
}
