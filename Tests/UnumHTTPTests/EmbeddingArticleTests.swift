// The code of `Embedding.md`. A system test compares its lines with the article.

import Foundation
import Hummingbird
import HummingbirdTesting
import TestHelpers
import Testing
import Unum
import UnumClient
import UnumHTTP

struct KillSwitch<Context: RequestContext>: RouterMiddleware {
  let store: any ValueStore

  @concurrent func handle(
    _ request: Request, context: Context, next: @concurrent (Request, Context) async throws -> Response
  ) async throws -> Response {
    guard let stamp = store.current, stamp.value != 1 else { throw HTTPError(.serviceUnavailable) }
    return try await next(request, context)
  }
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct EmbeddingArticleTests {
  private let logger = Log().logger

  @Test func `the middleware serves requests until the switch is thrown`() async throws {
    let node = UnumNode(configuration: .init(size: 1, bind: "127.0.0.1:0", dataDirectory: nil), logger: logger)
    let router = Router()
    router.add(middleware: KillSwitch(store: node))
    router.get("/") { _, _ in "Open" }
    var app = Application(router: router, services: [node], logger: logger)
    app.beforeServerStarts { try await node.waitUntilReady() }

    try await app.test(.router) { client in
      let before = try await client.execute(uri: "/", method: .get)
      try await node.set(1)
      let after = try await client.execute(uri: "/", method: .get)
      #expect(before.status == .ok)
      #expect(after.status == .serviceUnavailable)
    }
  }

  @Test func `the middleware takes a client in place of a node`() async throws {
    let node = UnumNode(configuration: .init(size: 1, bind: "127.0.0.1:0", dataDirectory: nil), logger: logger)
    let server = UnumServer(node: node, configuration: .init(address: "127.0.0.1:0"))
    async let _ = server.run()
    try await node.waitUntilReady()

    let address = try #require(server.address)
    var configuration = ClusterClient.Configuration(addresses: ["\(address)"])
    configuration.timeout = .longerThanAnyTest
    let client = try ClusterClient(configuration: configuration, logger: logger)

    let router = Router()
    router.add(middleware: KillSwitch(store: client))
    router.get("/") { _, _ in "Open" }
    var app = Application(router: router, services: [client], logger: logger)
    app.beforeServerStarts { _ = try await client.read() }

    try await app.test(.router) { visitor in
      try await eventually("the client's service runs") { client.current != nil }
      let before = try await visitor.execute(uri: "/", method: .get)
      try await client.set(1)
      let after = try await visitor.execute(uri: "/", method: .get)
      #expect(before.status == .ok)
      #expect(after.status == .serviceUnavailable)
    }
  }

  @Test func `a node takes its keys from a file, and has no value before it has joined`() throws {
    let keyFile = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID())").path
    try (ClusterKeys.generate() + "\n").write(toFile: keyFile, atomically: false, encoding: .utf8)
    defer { try? FileManager.default.removeItem(atPath: keyFile) }

    // The node does not run, so nothing creates this directory.
    let directory = keyFile + ".data"
    var configuration = UnumNode.Configuration(seeds: ["unum-peers"], cluster: "limits", dataDirectory: directory)
    configuration.keys = try ClusterKeys(text: String(contentsOfFile: keyFile, encoding: .utf8))
    try configuration.validate()

    #expect(UnumNode(configuration: configuration, logger: logger).current == nil)
  }
}
