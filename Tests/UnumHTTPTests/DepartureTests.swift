// Clients that disconnect while their request waits, with the routes mounted in an application's own server.
//
// Each waiting request takes a slot. `after=9.9` waits for a stamp that never comes, and `wait=2` for a second copy
// that a single node never gets. The routes start to detect a disconnect after a request has waited for a second; from
// then on its connection cannot be reused.

import HTTPTypes
import Hummingbird
import HummingbirdTesting
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import ServiceLifecycle
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumCore
import UnumHummingbird

@testable import UnumHTTP

extension UnumRoutes {
  fileprivate var slotsInUse: Int { watchers.count + waitingWrites.count }
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct DepartureTests {
  private let node = UnumNode(configuration: .test(), logger: Log().logger)

  /// Reads the body before the routes do, as a check of a signature would.
  private struct BodyCollector: RouterMiddleware {
    func handle(
      _ request: Request, context: UnumRequestContext,
      next: @concurrent (Request, UnumRequestContext) async throws -> Response
    ) async throws -> Response {
      var request = request
      _ = try await request.collectBody(upTo: 100)
      return try await next(request, context)
    }
  }

  private final class Recorder: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    private let received = NIOLockedValueBox("")
    var text: String { received.withLockedValue { $0 } }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      received.withLockedValue { $0 += String(buffer: unwrapInboundIn(data)) }
    }
  }

  /// Runs the test with a connection to an application, which must then stop gracefully.
  private func withConnection(
    detectionDelay: Duration? = nil, _ test: (any Channel, Recorder, UnumRoutes) async throws -> Void
  ) async throws {
    var configuration = UnumRoutes.Configuration()
    if let detectionDelay { configuration.disconnectDetectionDelay = detectionDelay }
    let routes = UnumRoutes(node: node, configuration: configuration)
    let router = Router(context: UnumRequestContext.self)
    routes.add(to: router)
    routes.add(to: router.group("/collected").add(middleware: BodyCollector()))

    let boundAddress = NIOLockedValueBox<SocketAddress?>(nil)
    let application = Application(
      router: router, configuration: .init(address: .hostname("127.0.0.1", port: 0)), services: [node],
      onServerRunning: { channel in boundAddress.withLockedValue { $0 = channel.localAddress } }, logger: Log().logger)
    let group = ServiceGroup(services: [application], logger: Log().logger)
    async let running: Void = group.run()
    try await node.waitUntilReady()

    let address = try await waitFor("the server listens") { boundAddress.withLockedValue { $0 } }
    let recorder = Recorder()
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .channelInitializer { $0.pipeline.addHandler(recorder) }
      .connect(to: address).get()

    try await test(channel, recorder, routes)

    try? await channel.close()
    await group.triggerGracefulShutdown()
    try await eventually("the server has stopped, and the node leaves") { node.readiness == .leaving }
    try await running
  }

  private func request(_ line: String, body: String = "") -> ByteBuffer {
    ByteBuffer(string: "\(line) HTTP/1.1\r\nHost: a\r\nAccept: */*\r\nContent-Length: \(body.count)\r\n\r\n\(body)")
  }

  @Test(arguments: [
    ("GET /get?after=9.9&wait=300s", 0),
    ("GET /collected/get?after=9.9&wait=300s", 1),
    ("GET /watch", 0),
    ("GET /get?after=9.9&wait=300s", 4000),
  ])
  func `a client that disconnects frees its slot`(line: String, bodyLength: Int) async throws {
    try await withConnection { channel, _, routes in
      try await channel.writeAndFlush(request(line, body: String(repeating: "5", count: bodyLength)))
      try await eventually("the request waits") { routes.slotsInUse == 1 }

      // Close only the sending side. Heartbeats then still get through, so a failed write cannot free the slot.
      try await channel.close(mode: .output)

      try await eventually("the slot is free") {
        routes.slotsInUse == 0
      }
    }
  }

  @Test func `a quiet stream has heartbeats, which reveal a client that has vanished`() async throws {
    try await withConnection { channel, recorder, _ in
      try await channel.writeAndFlush(request("GET /watch"))

      let heartbeat = "\r\n:\n\r\n"
      // Wait for two, because the node's start may cause the first.
      try await eventually("two heartbeats arrive") { recorder.text.ranges(of: heartbeat).count >= 2 }
    }
  }

  @Test func `a writer that has closed its sending side does not hold up the application's stop`() async throws {
    try await withConnection { channel, _, routes in
      try await channel.writeAndFlush(request("POST /set/5?wait=2&timeout=300s"))
      try await eventually("the request waits") { routes.slotsInUse == 1 }
      try await channel.close(mode: .output)
      // `withConnection` now expects the application to stop.
    }
  }

  @Test func `a wait that ends before disconnect detection starts keeps its connection`() async throws {
    try await withConnection(detectionDelay: .longerThanAnyTest) { channel, recorder, _ in
      for count in 1...2 {
        // This wait is longer than the default delay of the detection.
        try await channel.writeAndFlush(request("GET /get?after=9.9&wait=1100ms"))
        try await eventually("the response arrives") { recorder.text.ranges(of: " 204 ").count == count }
      }
      #expect(!recorder.text.contains("Connection: close"))
    }
  }

  @Test func `once disconnect detection has started, the response closes the connection`() async throws {
    try await withConnection { channel, recorder, _ in
      try await channel.writeAndFlush(request("GET /get?after=9.9&wait=300s"))
      // This ends the wait, but only after detection has started.
      try await channel.close(mode: .output)

      try await eventually("the response arrives") { recorder.text.contains("\r\n\r\n") }
      #expect(recorder.text.contains("Connection: close"))
    }
  }

  @Test func `a cancelled handler stops waiting for copies`() async throws {
    let router = Router(context: PlacedContext<OnLoopback>.self)
    let routes = UnumRoutes(node: node)
    routes.add(to: router)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      let write = Task { try await client.execute(uri: "/set/5?wait=2&timeout=300s", method: .post) }
      try await eventually("the request waits") { routes.slotsInUse == 1 }

      write.cancel()

      try await eventually("the slot is free") {
        routes.slotsInUse == 0
      }
    }
  }

  @Test func `a long poll works in a router that has no connections`() async throws {
    let router = Router(context: PlacedContext<OnLoopback>.self)
    UnumRoutes(node: node).add(to: router)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      let response = try await client.execute(uri: "/get?after=9.9&wait=2s", method: .get)
      #expect(response.status == .noContent)
    }
  }
}
