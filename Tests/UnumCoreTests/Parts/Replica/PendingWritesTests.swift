// Clients' writes that wait for the disk, or for the node to become authoritative.

import Testing

@testable import UnumCore

@Suite struct PendingWritesTests {
  @Test func `one sync covers all writes up to its stamp, and a failure fails all the rest`() {
    var writes = PendingWrites(hasDisk: true, stored: .initial)
    let stamps = (1...3).map { Stamp(generation: UInt64($0), value: 5) }
    for (index, stamp) in stamps.enumerated() {
      writes.add(StampWithLineage(stamp), RequestID(UInt64(index)))
    }
    func store(_ stamp: Stamp) -> Bool { writes.beginStoring(stamp, at: start) }
    #expect(store(stamps[1]))
    #expect(!store(stamps[2]), "one is on its way")
    let stored = writes.finishedStoring()
    #expect(stored.map(\.write.stamp) == [stamps[0], stamps[1]])
    #expect(writes.durability(of: stamps[1]) == .stored && writes.durability(of: stamps[2]) == .storing)
    #expect(store(stamps[2]))
    let failed = writes.failedStoring("no room")
    #expect(failed == [RequestID(2)])
    #expect(writes.count == 0 && !store(stamps[2]), "nobody tries again")
  }

  @Test func `a write that arrives just after the wait has ended queues behind those that waited`() {
    var fixture = NodeFixture()
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    // The node runs late, but not so late that it counts as a stall.
    fixture.pass(.milliseconds(1_499))
    fixture.time += 100_000
    let effects = fixture.handle(.setRequested(2, RequestID(2)))
    let answers = effects.compactMap {
      if case .answer(let request, let answer) = $0 { (request, answer) } else { nil }
    }
    #expect(answers.map(\.0) == [RequestID(1), RequestID(2)])
    #expect(fixture.node.stamp == Stamp(generation: 2, value: 2))
  }
}
