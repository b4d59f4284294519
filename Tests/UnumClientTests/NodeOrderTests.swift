// The order in which a client tries its nodes.

import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct NodeOrderTests {
  @Test func `a node that has timed out goes last, until it responds`() async throws {
    let hung = try await FakeNode(always: .hold(""))
    let client = try client(hung.address, FakeNode.unusedAddress, timeout: .milliseconds(300))
    let nodes = client.resolver.nodes
    let hungNode = nodes[0]
    client.selector.recordState(.ready, of: hungNode)

    await #expect(throws: NodeError.self) { try await client.ask(hungNode, ClientRequest("get")) }
    #expect(client.selector.inPreferredOrder(nodes).map(\.name) == [FakeNode.unusedAddress, hung.address])

    // Any response counts, even that of a node that is cut off.
    client.selector.recordState(.cutOff, of: hungNode)
    #expect(client.selector.inPreferredOrder(nodes).map(\.name) == [hung.address, FakeNode.unusedAddress])
    // A fake node stops listening when it is freed.
    withExtendedLifetime(hung) {}
  }
}
