// Nodes and plain sockets on loopback, for the tests of the library.

import Logging
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumCore

struct ReceivedDatagram {
  let bytes: [UInt8]
  let from: Address
  /// Whether the same read of the socket brought another datagram after this one.
  let moreFollow: Bool
}

extension UDPTransport {
  /// Starts to read, and collects all datagrams that arrive.
  func openAndCollect() -> Collected<ReceivedDatagram> {
    let received = Collected<ReceivedDatagram>()
    open { bytes, sender, moreFollow in
      received.add(ReceivedDatagram(bytes: bytes, from: sender, moreFollow: moreFollow))
    }
    return received
  }
}

enum Loopback {
  static let address = Address(ipv4: 0x7F00_0001, port: 0)
  static let group = MultiThreadedEventLoopGroup.singleton

  /// Any port at `TestNetwork.randomHost()`.
  static func randomAddress() -> Address { Address(ip: TestNetwork.randomHost(), port: 0)! }

  /// Waits until a UDP port can be bound again.
  static func expectFree(_ address: Address) async throws {
    try await eventually("\(address) is free again") {
      guard let transport = try? await UDPTransport.bind(to: address, loop: group.next()) else { return false }
      await transport.close()
      return true
    }
  }

  /// Binds and opens a transport, and collects what it receives.
  static func openTransport(at address: Address = randomAddress()) async throws -> (
    UDPTransport, Collected<ReceivedDatagram>
  ) {
    let transport = try await UDPTransport.bind(to: address, loop: group.next())
    return (transport, transport.openAndCollect())
  }

  /// Sends one datagram from a new socket.
  static func send(_ bytes: [UInt8], to address: Address) async throws {
    let localHost = address.isIPv4 ? "127.0.0.1" : "::1"
    let channel = try await DatagramBootstrap(group: group).bind(host: localHost, port: 0).get()
    let envelope = AddressedEnvelope(
      remoteAddress: try SocketAddress(address), data: ByteBuffer(bytes: bytes))
    try await channel.writeAndFlush(envelope)
    try await channel.close()
  }
}

extension TimeAmount {
  static let longerThanAnyTest = TimeAmount(Duration.longerThanAnyTest)
}

extension NotifyTimeouts {
  /// Timeouts that never expire in a test, except for those that the caller passes.
  static func longerThanAnyTest(response: TimeAmount = .longerThanAnyTest, idle: TimeAmount = .longerThanAnyTest)
    -> NotifyTimeouts
  {
    var times = NotifyTimeouts()
    times.connect = .longerThanAnyTest
    times.response = response
    times.idle = idle
    return times
  }
}

/// A node and the task that runs it.
struct TestNode {
  let node: UnumNode
  let address: Address
  let running: Task<Void, any Error>

  func stop() async throws {
    running.cancel()
    try await running.value
  }

  /// Starts a node, with these changes to the usual configuration.
  static func start(
    _ name: String = "n1", joining seed: TestNode? = nil, log: Log = Log(),
    on loops: any EventLoopGroup = Loopback.group,
    _ change: (inout UnumNode.Configuration) -> Void = { _ in }
  ) async throws -> TestNode {
    var configuration = UnumNode.Configuration.test(name: name, joining: seed?.node)
    change(&configuration)
    let node = UnumNode(configuration: configuration, eventLoopGroup: loops, logger: log.logger)
    let running = Task { try await node.run() }
    try await node.waitUntilStarted()
    return TestNode(node: node, address: try #require(node.address), running: running)
  }

  /// Two ready nodes that know each other. `log` gets the second node's lines.
  static func pair(log: Log = Log(), _ change: (inout UnumNode.Configuration) -> Void = { _ in }) async throws -> (
    TestNode, TestNode
  ) {
    let one = try await start("n1", change)
    let two = try await start("n2", joining: one, log: log, change)
    try await eventually("they know each other") {
      [one, two].allSatisfy { $0.node.members.count == 2 && $0.node.readiness == .ready }
    }
    return (one, two)
  }
}

extension UnumNode {
  /// The values of all series of a metric.
  func metricValues(_ name: String) -> [Double] {
    metrics.filter { $0.name == name }.flatMap(\.samples).map(\.value)
  }

  /// Waits until a quorum of the voters serves this node's reads.
  func waitForQuorum() async throws {
    try await eventually("the voters respond") { (try? await readLinearizable()) != nil }
  }

  /// Does what `/notify` does. Only a member gives a provenance.
  func notify(_ stamp: Stamp, from notifier: String = "client", provenance: Provenance? = nil) async throws {
    _ = try await withCheckedThrowingContinuation { continuation in
      merge(NotifyContent(stamp, by: notifier, provenance: provenance), via: nil) { continuation.resume(with: $0) }
    }
  }
}
