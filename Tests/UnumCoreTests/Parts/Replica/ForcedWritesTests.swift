// A forced write takes the clock as its generation, and earlier writes count as replaced by it.

import Testing

@testable import UnumCore

@Suite struct ForcedWritesTests {
  private func clock(_ fixture: NodeFixture) -> UInt64 { fixture.node.context.clockMilliseconds }

  private func force(_ change: Write.Change = .set(1), in fixture: inout NodeFixture) -> [Effect] {
    fixture.handle(.writeRequested(change, RequestID(99), isForced: true))
  }

  private func write(_ count: Int, in fixture: inout NodeFixture) {
    for number in 0..<count { _ = fixture.handle(.setRequested(5, RequestID(UInt64(number)))) }
  }

  private func outcomes(_ fixture: NodeFixture) -> [UInt64] {
    [fixture.status.replacedWrites, fixture.status.overwrittenWrites, fixture.status.unknownWrites]
  }

  @Test func `it takes the clock, and replaces this node's own writes without a warning`() {
    var fixture = NodeFixture.settled(1)
    write(20, in: &fixture)
    let effects = force(in: &fixture)
    #expect(effects.answers == [.done(Stamp(generation: clock(fixture), value: 1))])
    #expect(effects.reports.isEmpty)
    #expect(outcomes(fixture) == [20, 0, 0])
    #expect(force(.set(0), in: &fixture).answers == [.done(Stamp(generation: clock(fixture) + 1, value: 0))])
  }

  @Test(arguments: [(0, [20, 0, 0]), (6, [20, 0, 0]), (7, [0, 0, 20])] as [(Int, [UInt64])])
  func `another side's writes count as replaced while the lineage shows the force`(onTop: Int, counts: [UInt64]) {
    var fixture = NodeFixture.settled(1)
    write(20, in: &fixture)
    var other = StampWithLineage(Stamp(generation: clock(fixture), value: 1), .forced)
    for _ in 0..<onTop { other = other.next(2) }
    _ = fixture.handle(.notified(other.stamp, other.lineage, by: "other", RequestID(50)))
    #expect(outcomes(fixture) == counts)
  }

  @Test func `a write that came after the forced one, and lost to it, is still reported`() {
    var fixture = NodeFixture.settled(1)
    write(3, in: &fixture)
    let forced = Stamp(generation: clock(fixture), value: 1)
    fixture.pass(.milliseconds(5))
    write(2, in: &fixture)
    let effects = fixture.handle(.notified(forced, .forced, by: "other", RequestID(50)))
    #expect(effects.reports.contains(.writesUnknown(2, since: forced)))
    #expect(outcomes(fixture) == [3, 0, 2])
  }

  @Test(arguments: [1000, 1001] as [UInt64])
  func `a stamp that is more than a second ahead makes it a plain write`(lead: UInt64) {
    var fixture = NodeFixture.settled(1)
    let ahead = Stamp(generation: clock(fixture) + lead, value: 7)
    _ = fixture.handle(.notified(ahead, by: "other", RequestID(50)))
    let effects = force(in: &fixture)
    let written = Stamp(generation: ahead.generation + 1, value: 1)
    #expect(effects.answers == [.done(written)])
    #expect(effects.reports == (lead > 1000 ? [.notForced(written, because: .stampAhead(milliseconds: lead))] : []))
  }

  @Test func `an unset clock makes it a plain write`() {
    var fixture = NodeFixture(wall: 1_000_000)
    fixture.pass(.seconds(2))
    let written = Stamp(generation: 1, value: 1)
    let effects = force(in: &fixture)
    #expect(effects.answers == [.done(written)])
    #expect(effects.reports.contains(.notForced(written, because: .beforeRelease)))
  }

  @Test func `a timed one ends as usual`() {
    var fixture = NodeFixture.settled(1)
    _ = force(.setTimed(1, for: .seconds(2), then: 0), in: &fixture)
    let end = Stamp(generation: clock(fixture) + 1, value: 0)
    #expect(fixture.pass(.seconds(3)).published == [end])
  }
}
