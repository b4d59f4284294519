import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct NodeOrderTests {
  @Test func `a node that has timed out goes last, until it responds`() async throws {
    let hung = try await FakeNode { _ in .hold("") }
    let client = try client(hung.address, FakeNode.nobody, timeout: .milliseconds(300))
    let nodes = client.resolver.nodes
    client.selector.recordState(.ready, of: nodes[0])
    await #expect(throws: NodeError.self) { try await client.ask(nodes[0], ClientRequest("get")) }
    #expect(client.selector.inPreferredOrder(nodes).map(\.name) == [FakeNode.nobody, hung.address])
    client.selector.recordState(.alone, of: nodes[0])
    #expect(client.selector.inPreferredOrder(nodes).map(\.name) == [hung.address, FakeNode.nobody])
    withExtendedLifetime(hung) {}
  }
}
