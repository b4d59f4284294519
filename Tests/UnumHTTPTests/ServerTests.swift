// How a server starts, and how it shares out its places. `Tests/System` has what clients see of it.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import Unum

@testable import UnumHTTP

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ServerTests {
  private func server(
    at address: String = "127.0.0.1:0", log: Log = Log(),
    on loops: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton,
    _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) -> UnumServer {
    var configuration = UnumNode.Configuration.test()
    change(&configuration)
    return UnumServer(
      node: UnumNode(configuration: configuration, logger: log.logger), configuration: .init(address: address),
      eventLoopGroup: loops)
  }

  private func running(_ server: UnumServer, _ test: () async throws -> Void) async throws {
    let running = Task { try await server.run() }
    try await server.node.waitUntilStarted()
    try await test()
    running.cancel()
    try await running.value
    #expect(server.node.readiness == .leaving)
  }

  @Test func `members learn the port that the server got`() async throws {
    try await expectAdvertisedPort(ofServerAt: "127.0.0.1:0")
  }

  @Test(.needsIPv6) func `members also learn the port of an IPv6 server`() async throws {
    try await expectAdvertisedPort(ofServerAt: "[::1]:0")
  }

  private func expectAdvertisedPort(ofServerAt address: String) async throws {
    let server = server(at: address)
    try await running(server) {
      #expect(server.node.members.map(\.httpPort) == [server.address?.port])
      #expect(server.address?.port != 0)
    }
  }

  @Test func `a node with HTTP on loopback advertises no port`() async throws {
    let log = Log()
    let server = server(log: log) { ($0.bind, $0.advertise) = (":0", "10.1.2.3") }
    try await running(server) {
      #expect(server.node.members.map(\.httpPort) == [nil])
      #expect(
        log.contains("HTTP \(server.address?.description ?? "") (this machine only, so other nodes learn no HTTP port)")
      )
    }
  }

  @Test func `a secure address without a certificate does not start`() async throws {
    var configuration = UnumServer.Configuration(address: "127.0.0.1:0")
    configuration.secureAddress = "127.0.0.1:0"
    let node = UnumNode(configuration: .init(bind: "127.0.0.1:0"), logger: Log().logger)
    let error = await #expect(throws: StartError.self) {
      try await UnumServer(node: node, configuration: configuration).run()
    }
    #expect(error?.settings == [.secureAddress])
  }

  @Test func `a port in use is named, and the node never joins`() async throws {
    let first = server()
    try await running(first) {
      let (log, address) = (Log(), try #require(first.address))
      let second = server(at: "\(address)", log: log)
      let error = await #expect(throws: StartError.self) { try await second.run() }
      #expect(
        error?.cause == .portInUse && error?.settings == [.address] && error?.problem.contains("\(address)") == true)
      await #expect(throws: try #require(error)) { try await second.node.waitUntilReady() }
      #expect(log.all == [])
    }
  }

  @Test func `a server whose loop hangs gives no sign of life`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let server = server(on: loops)
    try await running(server) {
      let isFree = NIOLockedValueBox(false)
      let end = await loops.block()
      async let wasFree = { () async throws -> Bool in
        try await server.checkLiveness()
        return isFree.withLockedValue { $0 }
      }()
      // Time enough for a check that does not need the hanging loop.
      for _ in 0..<1000 { try await server.node.checkLiveness() }
      isFree.withLockedValue { $0 = true }
      end.signal()
      #expect(try await wasFree)
    }
  }

  @Test(arguments: [20, 64, 100, 300, 1024, 2000, 4096, 1 << 20])
  func `all connections together leave files for the node`(files: Int) {
    let limits = HTTPLimits(openFiles: files, watchers: 2048, share: nil)
    #expect(limits.connections >= 1)
    #expect(limits.share >= 1)
    #expect(limits.watchers <= 2048)
    #expect(limits.connections + limits.spare + limits.watchers <= max(files - 32, 2))
  }

  @Test func `a writer that has closed its sending side keeps waiting, but is the first to make way`() throws {
    let watchers = WatcherRegistry(of: .writes, limit: 2, share: 2)
    let clients = [Client(address: nil), Client(address: nil)]
    let slots = try clients.map { try watchers.takeSlot(for: $0) }
    let ended = NIOLockedValueBox([Int]())
    for (index, slot) in slots.enumerated() {
      slot.cancellation.whenCancelled { ended.withLockedValue { $0.append(index) } }
    }
    clients[1].watchCancellation.cancel()
    #expect(ended.withLockedValue { $0 } == [])
    let newcomer = try watchers.takeSlot(for: Client(address: nil))
    #expect(ended.withLockedValue { $0 } == [1])
    #expect(throws: RouteError.self) { try watchers.takeSlot(for: Client(address: nil)) }
    withExtendedLifetime((slots, newcomer)) {}
  }

  @Test func `an IPv6 network counts as one machine, whose oldest watcher makes way for another's`() throws {
    let watchers = WatcherRegistry(of: .watchers, limit: 3, share: 1)
    let greedy = try (1...3).map { try watchers.takeSlot(for: Client(address: Address(high: 1, low: $0, port: 1))) }
    let dismissed = NIOLockedValueBox([Int]())
    for (index, slot) in greedy.enumerated() {
      slot.cancellation.whenCancelled { dismissed.withLockedValue { $0.append(index) } }
    }
    #expect(throws: RouteError.self) { try watchers.takeSlot(for: Client(address: Address(high: 1, low: 9, port: 1))) }
    let other = try watchers.takeSlot(for: Client(address: Address(high: 2, low: 1, port: 1)))
    withExtendedLifetime((greedy, other)) { #expect(dismissed.withLockedValue { $0 } == [0] && watchers.count == 3) }
  }
}
