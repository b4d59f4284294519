// How wrong clocks may be, and what happens if they are worse.

import Testing

@testable import UnumCore

struct ClocksTests {
  private static let day: UInt64 = 86_400_000_000
  private static let year = 365 * day
  /// Members that started at true time, and one whose clock is right.
  private let one = Peer(1)
  private let two = Peer(2)

  private func isGivenUp(_ report: Report) -> Bool { if case .stampGivenUp = report { true } else { false } }

  private func differences(_ effects: [Effect]) -> [Duration] {
    effects.reports.compactMap { if case .note(.clocksDiffer(_, _, let by)) = $0 { by } else { nil } }
  }

  /// A node whose clock is years ahead takes the highest notify that it can.
  private func ahead(by years: UInt64, knowing peers: [Peer] = []) -> (fixture: NodeFixture, lie: Stamp) {
    var fixture = NodeFixture(wall: NodeFixture.wall + years * Self.year)
    fixture.join(peers)
    fixture.advance(by: .seconds(2))
    let lie = Stamp(generation: fixture.node.context.ceiling.forUnverifiedPeers, value: 666)
    #expect(fixture.handle(.notified(lie, by: "liar", RequestID(1))).published == [lie])
    return (fixture, lie)
  }

  @Test func `a node that was years ahead accepts writes as soon as its clock is corrected`() {
    var (fixture, lie) = ahead(by: 3)
    fixture.wallAtStart = NodeFixture.wall
    let effects = fixture.handle(.setRequested(5, RequestID(2)))
    // Alone, it keeps the value and counts from the start again.
    #expect(effects.contains(.retract(Stamp(generation: 1, value: 666))))
    #expect(effects.reports.contains(.stampGivenUp(lie, for: Stamp(generation: 1, value: 666))))
    #expect(effects.results == [.done(Stamp(generation: 2, value: 5))])
    #expect(fixture.status.stamp == Stamp(generation: 2, value: 5))
    #expect(fixture.status.retractions == 1)
    #expect(!fixture.advance(by: .seconds(10)).reports.contains(where: isGivenUp))
  }

  @Test func `a timed write that starts its generation over still ends`() {
    var fixture = ahead(by: 3).fixture
    _ = fixture.handle(.writeRequested(.setTimed(5, for: .seconds(2), then: 9), RequestID(2)))
    fixture.wallAtStart = NodeFixture.wall
    fixture.advance(by: .seconds(5))
    #expect(fixture.node.stamp == Stamp(generation: 2, value: 9))
  }

  @Test func `a member's timed stamp ends on a node that gave up its own for it`() {
    var right = Peer(1)
    right.stamp = .timed(7, 70, seconds: 10, then: 9)
    var fixture = ahead(by: 3, knowing: [right]).fixture
    fixture.wallAtStart = NodeFixture.wall
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == right.stamp)
    fixture.advance(by: .seconds(10))
    #expect(fixture.node.stamp == Stamp(generation: 8, value: 9))
  }

  @Test func `a node whose clock is corrected adopts the members' stamp, and sends none that they refuse`() {
    var (right, wrong) = (Peer(1), Peer(2))
    right.stamp = Stamp(generation: 7, value: 70)
    var (fixture, lie) = ahead(by: 3, knowing: [right])
    // Another node was ahead too, and took a greater one.
    wrong.stamp = Stamp(generation: lie.generation + 5, value: 1)
    fixture.join([wrong], responding: false)
    fixture.receive(from: wrong)
    fixture.receive(from: right)
    #expect(fixture.node.stamp == wrong.stamp)
    fixture.wallAtStart = NodeFixture.wall
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == right.stamp)
    let effects = fixture.advance(by: .milliseconds(20))
    #expect(effects.sent.allSatisfy { $0.message.stamp == right.stamp })
    #expect(!effects.sent.isEmpty)
    // The node now drops the other's stamp, and reports whose clock is off.
    #expect(differences(fixture.receive(from: wrong)).count == 1)
    #expect(fixture.node.stamp == right.stamp)
    #expect(fixture.node.outbox.counters.dropCount(.stamp) == 1)
    #expect(fixture.member(wrong)?.convergence != .current)
  }

  @Test func `after a node gives up its stamp, members count as unheard and no clock counts as ahead`() {
    var right = Peer(1)
    right.stamp = Stamp(generation: 7, value: 70)
    var (fixture, _) = ahead(by: 3, knowing: [right])
    fixture.advance(by: .milliseconds(5))
    var behind = Peer(2)
    behind.stamp = Stamp(generation: 6, value: 60)
    fixture.join([behind], responding: false)
    fixture.receive(from: behind)
    fixture.advance(by: .milliseconds(5))
    fixture.responding = []
    fixture.wallAtStart = NodeFixture.wall
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == right.stamp)
    // We heard it when we held another stamp, so nobody here knows what it holds now.
    #expect(fixture.member(behind)?.convergence == .unheard)
    #expect(fixture.status.clocksAhead == 0)
  }

  @Test func `a write that was given up is not reported as lost when others write later`() {
    var right = Peer(1)
    right.stamp = Stamp(generation: 7, value: 70)
    var (fixture, _) = ahead(by: 3, knowing: [right])
    _ = fixture.handle(.setRequested(5, RequestID(2)))
    fixture.wallAtStart = NodeFixture.wall
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == right.stamp)
    right.stamp = Stamp(generation: 7, value: 71)
    fixture.receive(from: right)
    #expect(fixture.node.stamp == right.stamp)
    #expect(fixture.status.overwrittenWrites == 0)
  }

  /// It uses the release date in place of its clock, and once reported the difference as a month.
  @Test func `a node whose clock is 300 days behind says so`() {
    var fixture = NodeFixture(wall: NodeFixture.wall - 300 * Self.day)
    // A month after the release.
    var member = one
    member.incarnation += 30 * Self.day
    let differences = differences(fixture.join([member]))
    #expect(!differences.isEmpty)
    #expect(differences.allSatisfy { (329...330).contains($0.microseconds / 86_400_000_000) })
  }

  @Test(arguments: [1, 2] as [UInt64])
  func `a stamp accepted within the tolerance stays, and later writes go on top of it`(years: UInt64) {
    // From a year ahead of the truth to a year behind.
    var (fixture, lie) = ahead(by: years)
    fixture.wallAtStart = NodeFixture.wall
    #expect(
      fixture.handle(.setRequested(5, RequestID(2))).results == [
        .done(Stamp(generation: lie.generation + 1, value: 5))
      ])
    #expect(fixture.status.retractions == 0)
  }

  @Test(arguments: [(day - 1_000_000, true), (day + 1_000_000, false)])
  func `a node pings an unknown member, however far ahead others say its clock is`(
    ahead: UInt64, isPlausible: Bool
  ) {
    var fixture = NodeFixture()
    fixture.join([one])
    let effects = fixture.receive(from: one, rumours: [two.record(incarnation: NodeFixture.wall + ahead)])
    #expect(fixture.member(two) == nil)
    #expect(effects.sent(.ping, to: two.address).count == 1)
    #expect(fixture.node.outbox.counters.dropCount(.incarnation) == (isPlausible ? 0 : 1))
  }

  @Test func `a node whose clock is far behind accepts claims about members that spoke for themselves`() {
    var fixture = NodeFixture(wall: NodeFixture.wall - 30 * Self.day) { $0.released = 0 }
    fixture.join([one, two])
    let accusation = two.record(.suspect, accuser: one.address)
    fixture.receive(from: one, rumours: [accusation])
    #expect(fixture.member(two)?.status == .suspect)
    fixture.receive(from: one, rumours: [two.record(.left)])
    #expect(fixture.member(two)?.status == .left)
    #expect(fixture.node.outbox.counters.dropCount(.incarnation) == 0)
  }

  /// It gives 0 as the time.
  @Test func `others understand a node whose clock is before 1970`() {
    var fixture = NodeFixture(wall: 0)
    fixture.join([one])
    #expect(fixture.member(one)?.status == .alive)
  }

  @Test func `a clock that is too far ahead is reported at once, and then more and more rarely`() {
    var fixture = NodeFixture()
    var early = one
    early.incarnation = NodeFixture.wall + 3 * Self.day
    var told = differences(fixture.join([early]))
    for _ in 0..<3600 { told += differences(fixture.advance(by: .seconds(1))) }
    #expect((8...10).contains(told.count), "\(told.count)")
    #expect(told.allSatisfy { $0 > .seconds(2 * 86_400) && $0 <= .seconds(3 * 86_400) })
    #expect(fixture.status.clocksAhead == 1)
    var fine = NodeFixture()
    early.incarnation = NodeFixture.wall + 2 * Self.day - 1_000_000
    #expect(differences(fine.join([early]) + fine.advance(by: .seconds(60))).isEmpty)
    #expect(fine.status.clocksAhead == 0)
  }

  @Test func `a node that gives up its stamp adopts a member's, even from the lowest address`() {
    let years: UInt64 = 3 * 365 * 86_400_000_000
    var fixture = NodeFixture(wall: NodeFixture.wall + years, address: Peer(9).address)
    var right = Peer(1)
    right.stamp = Stamp(generation: 7, value: 70)
    fixture.join([right])
    fixture.advance(by: .seconds(2))
    let lie = Stamp(generation: fixture.node.context.ceiling.forUnverifiedPeers, value: 666)
    _ = fixture.handle(.notified(lie, by: "liar", RequestID(1)))
    fixture.wallAtStart = NodeFixture.wall
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == right.stamp)
  }

  @Test func `a clock that steps back does not take the node's time back`() {
    var fixture = NodeFixture.settled(peers: 1)
    let time = fixture.node.context.time
    fixture.time -= 500_000
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.context.time == time)
  }
}
