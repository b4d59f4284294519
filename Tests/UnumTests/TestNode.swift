// Nodes and plain sockets on loopback, for the tests of the library.

import Logging
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import Unum
import UnumCore

enum Loopback {
  static let address = Address(ipv4: 0x7F00_0001, port: 0)
  static let group = MultiThreadedEventLoopGroup.singleton

  /// Any port at `TestNetwork.randomHost()`.
  static func randomAddress() -> Address { Address(ip: TestNetwork.randomHost(), port: 0)! }

  /// Waits until a UDP port can be bound again.
  static func expectFree(_ address: Address) async throws {
    try await eventually("\(address) is free again") {
      await (try? UDPTransport.bind(to: address, loop: group.next()))?.close() != nil
    }
  }

  /// A UDP socket for tests that sends raw bytes.
  static func send(_ bytes: [UInt8], to address: Address) async throws {
    let any = address.isIPv4 ? "127.0.0.1" : "::1"
    let channel = try await DatagramBootstrap(group: group).bind(host: any, port: 0).get()
    let envelope = AddressedEnvelope(
      remoteAddress: try SocketAddress(address), data: ByteBuffer(bytes: bytes))
    try await channel.writeAndFlush(envelope)
    try await channel.close()
  }
}

extension TimeAmount {
  static let unreached = TimeAmount(Duration.unreached)
}

extension NotifyTimeouts {
  /// Timeouts that no test meets, except for those that it names.
  static func unreached(response: TimeAmount = .unreached, idle: TimeAmount = .unreached) -> NotifyTimeouts {
    var times = NotifyTimeouts()
    times.connect = .unreached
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

  /// Two nodes that know each other.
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
  /// Does what `/notify` does.
  func notify(_ stamp: Stamp, from notifier: String = "client") async throws {
    _ = try await withCheckedThrowingContinuation { waiting in
      merge(stamp, .unknown, from: notifier, via: nil) { waiting.resume(with: $0) }
    }
  }
}
