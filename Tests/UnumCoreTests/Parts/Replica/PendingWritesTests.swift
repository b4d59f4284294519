// Clients' writes that wait for the node to become authoritative.

import Testing

@testable import UnumCore

struct PendingWritesTests {
  @Test func `a write that arrives just after the wait has ended queues behind those that waited`() {
    var fixture = NodeFixture()
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    // The wait ends at 1.5 seconds. The node misses that deadline, but by too little to count as a stall.
    fixture.advance(by: .milliseconds(1_499))
    fixture.skipTime(.milliseconds(100))
    let effects = fixture.handle(.setRequested(2, RequestID(2)))

    let completed = effects.compactMap { if case .complete(let request, _) = $0 { request } else { nil } }
    #expect(completed == [RequestID(1), RequestID(2)])
    #expect(fixture.node.stamp == fixture.stamp(2))
  }
}
