// The register, which holds a node's stamp and its lineage (the hashes of the stamps that led to it).

import Testing

@testable import UnumCore

extension Register {
  /// A register after writes of these values, on top of another one's stamp.
  init(after values: [Int64], onTopOf other: Register? = nil, seed: UInt64 = 1) {
    self.init(tags: TagSource(seed: seed), at: Instant(microseconds: 0))
    if let other { receive(other.stamp, other.lineage) }
    for value in values { set(value) }
  }

  /// Writes as a node without a disk does.
  @discardableResult
  mutating func set(_ value: Int64, ceiling: UInt64 = .max) -> Stamp? {
    guard let write = write(value, ceiling: ceiling) else { return nil }
    accept(write, at: Instant(microseconds: 0))
    return write.stamp
  }

  /// Merges a stamp, and returns the verdict on our own writes.
  @discardableResult
  mutating func receive(_ stamp: Stamp, _ lineage: Lineage = .unknown) -> OwnWriteOutcomes.Losses {
    _ = merge(StampWithLineage(stamp, lineage), at: Instant(microseconds: 0))
    return takeLosses()
  }

  @discardableResult
  mutating func receive(_ other: Register) -> OwnWriteOutcomes.Losses { receive(other.stamp, other.lineage) }
}

struct RegisterTests {
  @Test func `a lineage that arrives after its stamp is adopted`() {
    var register = Register(after: [7])
    let first = register.current
    let stamp = Stamp(generation: 2, value: 0)

    register.receive(stamp)
    #expect(register.lineage == .unknown)
    #expect(register.ancestry.contains(first.tagged) == nil)

    let lineage = first.next(0).lineage
    register.receive(stamp, lineage)
    register.receive(stamp, .unknown)
    #expect(register.lineage == lineage)
    #expect(register.ancestry.contains(first.tagged) == true)
  }

  @Test func `the time of the last change is set when a stamp is adopted, not when it or a twin arrives again`() {
    var register = Register(after: [])
    let write = StampWithLineage(Stamp(generation: 3, value: 1))
    let firstMergeChanged = register.merge(write, at: Instant(microseconds: 10))
    let secondMergeChanged = register.merge(write, at: Instant(microseconds: 20))
    _ = register.merge(write.twin(tagDifference: 1), at: Instant(microseconds: 30))

    #expect(firstMergeChanged)
    #expect(!secondMergeChanged)
    #expect(register.changedAt == Instant(microseconds: 10))
  }

  @Test func `a stamp that is made again after a retraction is another write`() {
    var register = Register(after: [1])
    let first = register.tagged

    _ = register.retract(to: .initial, at: Instant(microseconds: 0))
    register.set(1)

    #expect(register.stamp == first.stamp)
    #expect(register.tagged != first)
  }

  @Test func `a restored node holds its stamp from the start, and writes on top of it`() {
    let kept = Stamp(generation: 7, value: 70)
    var fixture = NodeFixture(restored: kept)

    let older = fixture.handle(.notified(Stamp(generation: 3, value: 9), by: "other", RequestID(1)))
    #expect(older.published.isEmpty)
    #expect(fixture.node.stamp == kept)

    // A write waits 1.5 s, as on any new node: others may hold a newer stamp.
    var effects = fixture.handle(.setRequested(5, RequestID(2)))
    effects += fixture.advance(by: .milliseconds(1499))
    #expect(effects.results.isEmpty)

    effects = fixture.advance(by: .milliseconds(1))
    #expect(effects.results == [.done(Stamp(generation: 8, value: 5))])
    #expect(fixture.status.overwrittenWrites == 0)
    #expect(fixture.status.unknownWrites == 0)
  }
}
