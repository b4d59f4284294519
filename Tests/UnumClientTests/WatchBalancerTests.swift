// A watch whose one address is a load balancer's, so that each request may reach another node.

import NIOConcurrencyHelpers
import SocketFixtures
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct WatchBalancerTests {
  private static let cutOff = FakeNode.Reply.events(of: 1, state: "cut_off")
  private static let connected = FakeNode.Reply.events(of: 2)

  /// A balancer that gives these replies in turn.
  private func balancer(of replies: [FakeNode.Reply]) async throws -> FakeNode {
    let requestCount = NIOLockedValueBox(0)
    return try await FakeNode { _ in
      requestCount.withLockedValue { count in
        defer { count += 1 }
        return replies[count % replies.count]
      }
    }
  }

  @Test func `a second stream that reaches a connected node takes the first one's place`() async throws {
    let balancer = try await balancer(of: [Self.cutOff, Self.connected])
    let log = Log()
    let client = try client(balancer.address, log: log)

    async let _ = client.run()
    try await eventually("the client has the connected node's value") { client.current?.value == 2 }
    await balancer.waitForClosedConnections(1)

    #expect(balancer.requests.count == 2)
    #expect(!log.contains("cancelled"))
  }

  @Test func `a second stream that reaches no connected node is closed, and changes nothing`() async throws {
    let otherReplies = [
      FakeNode.Reply.events(of: 9, state: "cut_off"), Self.connected.fromOtherCluster, .problem(503, "overloaded"),
    ]
    let balancer = try await balancer(of: [Self.cutOff] + otherReplies)
    let log = Log()
    let client = try client(balancer.address, log: log) { $0.cluster = FakeNode.cluster }

    async let _ = client.run()
    await balancer.waitForClosedConnections(otherReplies.count)
    try await eventually("the watch tries again") { balancer.requests.count > otherReplies.count + 1 }

    #expect(client.current?.value == 1)
    #expect(!log.contains("overloaded"))
    #expect(!log.contains("does not belong"))
  }
}
