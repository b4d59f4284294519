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
    // A heartbeat would end the first stream, even if the watch had not cancelled it.
    let silentCutOff = FakeNode.Reply.hold(FakeNode.Reply.opening(of: 1, state: "cut_off"))
    let balancer = try await balancer(of: [silentCutOff, Self.connected])
    let log = Log()
    let client = try client(balancer.address, log: log)

    async let _ = client.run()
    try await eventually("the client has the connected node's value") { client.current?.value == 2 }
    await balancer.waitForClosedConnections(1)

    #expect(balancer.requests.count == 2)
    #expect(!log.contains("cancelled"))
  }

  @Test func `the watch reconnects when a stream that has taken another's place ends`() async throws {
    let stopping = FakeNode.Reply.close(FakeNode.Reply.opening(of: 1))
    let balancer = try await balancer(of: [Self.cutOff, stopping, Self.connected])
    let client = try client(balancer.address)

    async let _ = client.run()

    try await eventually("the client has the third node's value") { client.current?.value == 2 }
    withExtendedLifetime(balancer) {}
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

  /// A balancer of TCP chooses a node once for each connection.
  @Test func `a second stream that is refused leaves no connection for the next one`() async throws {
    let refusal = FakeNode.Reply.head(503, "Content-Length: 0\r\n").replacing("close", with: "keep-alive")
    let replies = [Self.cutOff, .hold(refusal), Self.connected]
    let balancer = try await balancer(of: replies)
    let client = try client(balancer.address)

    async let _ = client.run()
    try await eventually("the client has the connected node's value") { client.current?.value == 2 }

    #expect(balancer.connectionCount == replies.count)
  }
}
