// Clients that leave while they wait, in an application's own server.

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

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct DepartureTests {
  private let node = UnumNode(configuration: .test(), logger: Log().logger)

  /// Reads the body before the routes do, as a check of a signature would.
  private struct Collecting: RouterMiddleware {
    func handle(
      _ request: Request, context: BasicRequestContext,
      next: @concurrent (Request, BasicRequestContext) async throws -> Response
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
  private func connected(
    detectionDelay: Duration? = nil, _ test: (any Channel, Recorder, UnumRoutes) async throws -> Void
  ) async throws {
    var configuration = UnumRoutes.Configuration()
    if let detectionDelay { configuration.disconnectDetectionDelay = detectionDelay }
    let routes = UnumRoutes(node: node, configuration: configuration)
    let router = Router()
    routes.add(to: router)
    routes.add(to: router.group("/collected").add(middleware: Collecting()))
    let bound = NIOLockedValueBox<SocketAddress?>(nil)
    let application = Application(
      router: router, configuration: .init(address: .hostname("127.0.0.1", port: 0)), services: [node],
      onServerRunning: { channel in bound.withLockedValue { $0 = channel.localAddress } }, logger: Log().logger)
    let group = ServiceGroup(services: [application], logger: Log().logger)
    async let running: Void = group.run()
    try await node.waitUntilReady()
    let recorder = Recorder()
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .channelInitializer { $0.pipeline.addHandler(recorder) }
      .connect(to: waitFor("the server listens") { bound.withLockedValue { $0 } }).get()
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
    ("GET /get?after=9.9&wait=300s", 0), ("GET /collected/get?after=9.9&wait=300s", 1), ("GET /watch", 0),
    ("GET /get?after=9.9&wait=300s", 4000),
  ])
  func `a client that has gone gives up its place`(line: String, bodyLength: Int) async throws {
    try await connected { channel, _, routes in
      try await channel.writeAndFlush(request(line, body: String(repeating: "5", count: bodyLength)))
      try await eventually("it waits") { routes.watchers.count + routes.waitingWrites.count == 1 }
      // A stream's signs of life still get through, so they cannot be what ends it.
      try await channel.close(mode: .output)
      try await eventually("its place is free") {
        routes.watchers.count + routes.waitingWrites.count == 0
      }
    }
  }

  @Test func `a quiet stream has heartbeats, which reveal a client that has vanished`() async throws {
    try await connected { channel, recorder, _ in
      try await channel.writeAndFlush(request("GET /watch"))
      // The node's start may cause one.
      try await eventually("two heartbeats") { recorder.text.ranges(of: "\r\n:\n\r\n").count >= 2 }
    }
  }

  @Test func `a writer that has closed its sending side does not hold up the application's stop`() async throws {
    try await connected { channel, _, routes in
      try await channel.writeAndFlush(request("POST /set/5?wait=2&timeout=300s"))
      try await eventually("it waits") { routes.watchers.count + routes.waitingWrites.count == 1 }
      try await channel.close(mode: .output)
    }
  }

  @Test func `a wait that ends before detection starts keeps its connection`() async throws {
    try await connected(detectionDelay: .unreached) { channel, recorder, _ in
      for count in 1...2 {
        try await channel.writeAndFlush(request("GET /get?after=9.9&wait=1100ms"))
        try await eventually("the response") { recorder.text.ranges(of: " 204 ").count == count }
      }
      #expect(!recorder.text.contains("Connection: close"))
    }
  }

  @Test func `once detection has started, the response says that the connection ends`() async throws {
    try await connected { channel, recorder, _ in
      try await channel.writeAndFlush(request("GET /get?after=9.9&wait=300s"))
      // This ends the wait, but only after detection has started.
      try await channel.close(mode: .output)
      try await eventually("the response") { recorder.text.contains("\r\n\r\n") }
      #expect(recorder.text.contains("Connection: close"))
    }
  }

  @Test func `a cancelled handler stops waiting for copies`() async throws {
    let (router, routes) = (Router(), UnumRoutes(node: node))
    routes.add(to: router)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      let write = Task { try await client.execute(uri: "/set/5?wait=2&timeout=300s", method: .post) }
      try await eventually("it waits") { routes.watchers.count + routes.waitingWrites.count == 1 }
      write.cancel()
      try await eventually("its place is free") {
        routes.watchers.count + routes.waitingWrites.count == 0
      }
    }
  }

  @Test func `a long poll works in a router that has no connections`() async throws {
    let router = Router()
    UnumRoutes(node: node).add(to: router)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      let response = try await client.execute(uri: "/get?after=9.9&wait=2s", method: .get)
      #expect(response.status == .noContent)
    }
  }
}
