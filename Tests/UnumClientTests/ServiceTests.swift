// The client as a service.
//
// While it runs, it watches the nodes and keeps their value in `current`. A `FakeNode` stops listening when it is
// freed, so some tests extend its lifetime.

import ServiceLifecycle
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ClientServiceTests {
  private static let stream = FakeNode.Reply.stream(
    FakeNode.Reply.head() + "event: value\ndata: {\"generation\":1,\"value\":5}\n\n")

  @Test func `the service logs a refused token, and recovers with a new one`() async throws {
    let node = try await FakeNode { $0.contains("Bearer new") ? Self.stream : .problem(401, "token_needed") }
    let log = Log()
    let client = try client(node.address, log: log)

    async let _ = client.run()
    try await eventually("the client warns") { log.contains("warning the nodes refuse") }
    #expect(client.current == nil)

    try client.replaceToken(with: "new")
    try await eventually("the client has the value") {
      client.current?.value == 5 && log.contains("follows the cluster again")
    }
    withExtendedLifetime(node) {}
  }

  @Test func `the client's own write stays if its stream never shows it, and the client warns`() async throws {
    let node = try await FakeNode { request in
      if request.contains("linearizable") { return .problem(400, "no_voters") }
      return request.contains("/watch") ? Self.stream : .value(6, generation: 2)
    }
    let log = Log()
    let client = try client(node.address, log: log)
    async let _ = client.run()
    try await eventually("the client has the value") { client.current?.value == 5 }

    try await client.set(6)

    try await eventually("the client warns") { log.contains("Write the value again, or restart the watch") }
    #expect(client.current?.value == 6)
    withExtendedLifetime(node) {}
  }

  @Test func `the current value follows voters that have started over`() async throws {
    let node = try await FakeNode { request in
      if request.contains("linearizable") { return .value(5) }
      return request.contains("/watch") ? Self.stream : .value(6, generation: 2)
    }
    let client = try client(node.address)
    try await client.set(6)

    async let _ = client.run()

    try await eventually("the client has the voters' value") { client.current?.value == 5 }
    #expect(try await client.firstWatched()?.value == 5)
    withExtendedLifetime(node) {}
  }

  @Test func `a graceful shutdown closes all connections, and single requests work without the service`() async throws {
    let node = try await FakeNode { request in
      if request.contains("/watch") { return Self.stream }
      if request.contains("/get") { return .value(5) }
      return .hold("")
    }
    let client = try client(node.address)
    #expect(try await client.read().value == 5)
    #expect(client.current == nil, "only the running service keeps a current value")

    let group = ServiceGroup(services: [client], logger: Log().logger)
    async let running: Void = group.run()
    async let hanging = try? client.members()
    try await eventually("both requests are open") {
      ["/watch", "/members"].allSatisfy { node.requests.joined().contains($0) }
    }

    await group.triggerGracefulShutdown()
    try await running

    #expect(await hanging == nil)
    // These are the connections of the read, the watch and the member list.
    await node.waitForClosedConnections(3)
    #expect(try await client.read().value == 5)
  }
}
