// The client as a service.

import ServiceLifecycle
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ClientServiceTests {
  private static let stream = FakeNode.Reply.stream(
    FakeNode.Reply.head() + "event: value\ndata: {\"generation\":1,\"value\":5}\n\n")

  @Test func `it outlasts a refused token at its start, and logs that`() async throws {
    let node = try await FakeNode { $0.contains("Bearer new") ? Self.stream : .problem(401, "token_needed") }
    let log = Log()
    let client = try client(node.address, log: log)
    async let _ = client.run()
    try await eventually("it warns") { log.contains("warning the nodes refuse") }
    #expect(client.current == nil)
    try client.replaceToken(with: "new")
    try await eventually("it has the value") { client.current?.value == 5 && log.contains("follows the cluster again") }
    withExtendedLifetime(node) {}
  }

  @Test func `a write that no stream has shown is current until it proves to be lost`() async throws {
    let node = try await FakeNode { $0.contains("/watch") ? Self.stream : .value(6, generation: 2) }
    let log = Log()
    let client = try client(node.address, log: log)
    async let _ = client.run()
    try await eventually("it has the value") { client.current?.value == 5 }
    try await client.set(6)
    try await eventually("it goes back") { client.current?.value == 5 && log.contains("the cluster has lost") }
    withExtendedLifetime(node) {}
  }

  @Test func `a graceful shutdown closes its connections, and single requests work without it`() async throws {
    let node = try await FakeNode { $0.contains("/watch") ? Self.stream : $0.contains("/get") ? .value(5) : .hold("") }
    let client = try client(node.address)
    #expect(try await client.read().value == 5)
    #expect(client.current == nil, "nothing would keep it fresh")
    let group = ServiceGroup(services: [client], logger: Log().logger)
    async let running: Void = group.run()
    async let hanging = try? client.members()
    try await eventually("both requests are open") {
      ["/watch", "/members"].allSatisfy { node.requests.joined().contains($0) }
    }
    await group.triggerGracefulShutdown()
    try await running
    #expect(await hanging == nil)
    for await _ in node.closings.prefix(3) {}
    #expect(try await client.read().value == 5)
  }
}
