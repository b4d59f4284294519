// Clients' writes that wait for the node to become authoritative.

import Testing

@testable import UnumCore

struct PendingWritesTests {
  @Test func `a write that arrives just after the wait has ended queues behind those that waited`() {
    var fixture = NodeFixture()
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    // The node runs late, but not so late that it counts as a stall.
    fixture.advance(by: .milliseconds(1_499))
    fixture.time += 100_000
    let effects = fixture.handle(.setRequested(2, RequestID(2)))
    let results = effects.compactMap {
      if case .complete(let request, let result) = $0 { (request, result) } else { nil }
    }
    #expect(results.map(\.0) == [RequestID(1), RequestID(2)])
    #expect(fixture.node.stamp == Stamp(generation: 2, value: 2))
  }
}
