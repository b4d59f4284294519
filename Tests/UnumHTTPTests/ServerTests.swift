// How a server starts, and how it divides its slots among clients. `Tests/System` tests what clients see.
//
// Each waiting request takes a slot. `share` is how many slots one client may keep when all are taken.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumCore

@testable import Unum
@testable import UnumHTTP

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ServerTests {
  private func makeServer(
    at address: String = "127.0.0.1:0", openFiles: Int? = nil, log: Log = Log(),
    on loops: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton,
    _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) -> UnumServer {
    var configuration = UnumNode.Configuration.test()
    change(&configuration)
    var serverConfiguration = UnumServer.Configuration(address: address)
    serverConfiguration.openFiles = openFiles
    return UnumServer(
      node: UnumNode(configuration: configuration, logger: log.logger), configuration: serverConfiguration,
      eventLoopGroup: loops)
  }

  private func whileRunning(_ server: UnumServer, _ test: () async throws -> Void) async throws {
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
    let server = makeServer(at: address)
    try await whileRunning(server) {
      #expect(server.node.members.map(\.httpPort) == [server.address?.port])
      #expect(server.address?.port != 0)
    }
  }

  @Test func `a node with HTTP on loopback advertises no port`() async throws {
    let log = Log()
    let server = makeServer(log: log) {
      $0.bind = ":0"
      $0.advertise = "10.1.2.3"
    }

    try await whileRunning(server) {
      #expect(server.node.members.map(\.httpPort) == [nil])
      let address = try #require(server.address)
      #expect(log.contains("HTTP \(address) (this machine only, so other nodes learn no HTTP port)"))
    }
  }

  @Test func `a secure address without a certificate does not start`() async throws {
    var configuration = UnumServer.Configuration(address: "127.0.0.1:0")
    configuration.secureAddress = "127.0.0.1:0"
    let node = UnumNode(configuration: .init(bind: "127.0.0.1:0", dataDirectory: nil), logger: Log().logger)

    let error = await #expect(throws: StartError.self) {
      try await UnumServer(node: node, configuration: configuration).run()
    }

    #expect(error?.settings == [.secureAddress])
  }

  @Test func `a port in use is named, and the node never joins`() async throws {
    let first = makeServer()
    try await whileRunning(first) {
      let log = Log()
      let address = try #require(first.address)
      let second = makeServer(at: "\(address)", log: log)

      let error = try await #require(throws: StartError.self) { try await second.run() }

      #expect(error.cause == .portInUse)
      #expect(error.settings == [.address])
      #expect(error.problem.contains("\(address)"))
      await #expect(throws: error) { try await second.node.waitUntilReady() }
      #expect(log.all == [])
    }
  }

  @Test func `a liveness check does not return while the server's loop is blocked`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let server = makeServer(on: loops)
    try await whileRunning(server) {
      let isUnblocked = NIOLockedValueBox(false)
      let unblock = await loops.block()

      @Sendable func checkReturnsAfterUnblocking() async throws -> Bool {
        try await server.checkLiveness()
        return isUnblocked.withLockedValue { $0 }
      }
      async let returnedAfterUnblocking = checkReturnsAfterUnblocking()
      // Give the check enough time to return, in case it bypasses the blocked loop.
      for _ in 0..<1000 { try await server.node.checkLiveness() }
      isUnblocked.withLockedValue { $0 = true }
      unblock.signal()

      #expect(try await returnedAfterUnblocking)
    }
  }

  @Test(arguments: [20, 64, 100, 300, 1024, 2000, 4096, 1 << 20])
  func `all connections together leave files for the node`(files: Int) {
    let reservedForNode = 28 + Notifier.idleConnectionLimit(openFiles: files)
    let minimumForServer = 2
    let available = max(files - reservedForNode, minimumForServer)

    let limits = HTTPLimits(openFiles: files, watchers: 2048, share: nil)

    #expect(limits.connections >= 1)
    #expect(limits.share >= 1)
    #expect(limits.watchers <= 2048)
    #expect(limits.connections + limits.spare + limits.watchers <= available)
  }

  @Test func `with 1,024 files, the members' connections fit into one share, and clients keep 600`() {
    let memberConnections = Notifier.idleConnectionLimit(openFiles: 1024)

    let limits = HTTPLimits(openFiles: 1024, watchers: 2048, share: nil)

    #expect(memberConnections <= limits.share)
    #expect(limits.connections - memberConnections >= 600)
  }

  /// The nodes of `unum local` share the files of one process.
  @Test func `a node keeps only the idle connections that its server's files allow`() async throws {
    let openFiles = 64
    let server = makeServer(openFiles: openFiles)

    try await whileRunning(server) {
      let notifier = try #require(server.node.agent?.workers?.notifier)
      #expect(notifier.maximumIdleConnections == Notifier.idleConnectionLimit(openFiles: openFiles))
    }
  }

  @Test func `a notifier closes an idle connection before the server does`() {
    #expect(NotifyTimeouts().idle < .seconds(Int64(HTTPLimits.idleSeconds)))
  }

  @Test func `a writer that has closed its sending side keeps waiting, but is evicted first`() throws {
    let watchers = WatcherRegistry(of: .writes, limit: 2, share: 2)
    let clients = [Client(address: nil), Client(address: nil)]
    let slots = try clients.map { try watchers.takeSlot(for: $0) }
    let evicted = Collected<Int>()
    for (index, slot) in slots.enumerated() {
      slot.cancellation.whenCancelled { evicted.add(index) }
    }

    // The server does this when a client closes its sending side.
    clients[1].watchCancellation.cancel()
    #expect(evicted.all == [])

    let newcomer = try watchers.takeSlot(for: Client(address: nil))
    #expect(evicted.all == [1])
    #expect(throws: RouteError.self) { try watchers.takeSlot(for: Client(address: nil)) }
    withExtendedLifetime((slots, newcomer)) {}
  }

  @Test func `an IPv6 network counts as one client, and loses its oldest slot to another network`() throws {
    let watchers = WatcherRegistry(of: .watchers, limit: 3, share: 1)
    func client(network: UInt64, host: UInt64) -> Client { Client(address: Address(high: network, low: host, port: 1)) }
    let slots = try (1...3).map { try watchers.takeSlot(for: client(network: 1, host: $0)) }
    let evicted = Collected<Int>()
    for (index, slot) in slots.enumerated() {
      slot.cancellation.whenCancelled { evicted.add(index) }
    }

    #expect(throws: RouteError.self) { try watchers.takeSlot(for: client(network: 1, host: 9)) }
    let newcomer = try watchers.takeSlot(for: client(network: 2, host: 1))

    #expect(evicted.all == [0])
    #expect(watchers.count == 3)
    withExtendedLifetime((slots, newcomer)) {}
  }
}
