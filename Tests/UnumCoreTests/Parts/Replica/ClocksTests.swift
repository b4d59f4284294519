// How much clock skew a node tolerates, and how it recovers from more.
//
// A node refuses generations above a *ceiling*: its clock in microseconds, plus 25 years for a notify (a stamp from
// outside the cluster), or plus 50 years for a member. If the clock steps back so far that the node's own stamp
// is above the members' ceiling, the node *gives up* (retracts) that stamp. An incarnation begins as the wall-clock
// time of a member's start, so it shows that member's clock.

import Testing

@testable import UnumCore

extension NodeFixture {
  fileprivate mutating func correctClock() { wallAtStart = NodeFixture.wall }
}

struct ClocksTests {
  // In microseconds, like the wall clock.
  private static let second: UInt64 = 1_000_000
  private static let day = 86_400 * second
  private static let year = 365 * day
  // Members with correct clocks.
  private let one = Peer(1)
  private let two = Peer(2)

  private func isGivenUp(_ report: Report) -> Bool { if case .stampGivenUp = report { true } else { false } }
  private func days(_ count: Int) -> Duration { .seconds(count * 86_400) }

  /// A node whose clock is years ahead, and which has accepted the highest stamp that a notify may give it.
  private func nodeAhead(years: UInt64, at address: Address = Peer(0).address, knowing peers: [Peer] = [])
    -> NodeFixture
  {
    var fixture = NodeFixture(wall: NodeFixture.wall + years * Self.year, address: address)
    fixture.join(peers)
    fixture.advance(by: .seconds(2))
    let futureStamp = Stamp(generation: fixture.node.context.ceiling.forUnverifiedPeers, value: 666)
    let effects = fixture.handle(.notified(futureStamp, by: "liar", RequestID(1)))
    #expect(effects.published == [futureStamp])
    return fixture
  }

  @Test func `a node that was years ahead accepts writes as soon as its clock is corrected`() {
    var fixture = nodeAhead(years: 26)
    let futureStamp = fixture.node.stamp
    fixture.correctClock()

    var effects = fixture.handle(.setRequested(5, RequestID(2)))
    // A node without members keeps the value, and gives it generation 1.
    #expect(effects.contains(.retract(Stamp(generation: 1, value: 666))))
    #expect(effects.reports.contains(.stampGivenUp(futureStamp, for: Stamp(generation: 1, value: 666))))
    #expect(effects.results == [.done(fixture.stamp(5))])
    #expect(fixture.status.stamp == fixture.stamp(5))
    #expect(fixture.status.retractions == 1)

    effects = fixture.advance(by: .seconds(10))
    #expect(!effects.reports.contains(where: isGivenUp))
  }

  @Test func `a timed write still ends after a clock correction resets its generation`() {
    var fixture = nodeAhead(years: 26)
    fixture.request(Write(.setTimed(5, for: .seconds(2), then: 9)))

    fixture.correctClock()
    fixture.advance(by: .seconds(5))

    // The timed write has become generation 1, and its end is generation 2.
    #expect(fixture.node.stamp == Stamp(generation: 2, value: 9))
  }

  @Test func `a member's timed stamp ends on a node that gave up its own for it`() {
    var member = Peer(1)
    member.stamp = .timed(generation: 7, value: 70, seconds: 10, then: 9)
    var fixture = nodeAhead(years: 26, knowing: [member])

    fixture.correctClock()
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == member.stamp)

    fixture.advance(by: .seconds(10))
    #expect(fixture.node.stamp == Stamp(generation: 8, value: 9))
  }

  @Test func `a node whose clock is corrected adopts the members' stamp, and sends none that they refuse`() {
    var member = Peer(1)
    member.stamp = Stamp(generation: 7, value: 70)
    var fixture = nodeAhead(years: 26, knowing: [member])
    // Another member's clock is ahead too, and it holds an even greater stamp.
    var skewedMember = Peer(2)
    skewedMember.stamp = Stamp(generation: fixture.node.stamp.generation + 5, value: 1)
    fixture.join([skewedMember], responding: false)
    fixture.receive(from: skewedMember)

    fixture.receive(from: member)
    #expect(fixture.node.stamp == skewedMember.stamp)

    fixture.correctClock()
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == member.stamp)

    var effects = fixture.advance(by: .milliseconds(20))
    #expect(effects.sent.allSatisfy { $0.message.stamp == member.stamp })
    #expect(!effects.sent.isEmpty)

    // The node now drops the other's stamp, and reports whose clock is off.
    effects = fixture.receive(from: skewedMember)
    #expect(effects.reportedSkews.count == 1)
    #expect(fixture.node.stamp == member.stamp)
    #expect(fixture.node.outbox.counters.dropCount(.stamp) == 1)
    #expect(fixture.member(skewedMember)?.convergence != .current)
  }

  @Test func `after a node gives up its stamp, members count as unheard and no clock counts as ahead`() {
    var member = Peer(1)
    member.stamp = Stamp(generation: 7, value: 70)
    var fixture = nodeAhead(years: 26, knowing: [member])
    fixture.advance(by: .milliseconds(5))
    var behind = Peer(2)
    behind.stamp = Stamp(generation: 6, value: 60)
    fixture.join([behind], responding: false)
    fixture.receive(from: behind)
    fixture.advance(by: .milliseconds(5))
    fixture.responding = []

    fixture.correctClock()
    _ = fixture.handle(.timePassed)

    #expect(fixture.node.stamp == member.stamp)
    // `behind` has sent nothing since the node's stamp changed.
    #expect(fixture.member(behind)?.convergence == .unheard)
    #expect(fixture.status.clocksAhead == 0)
  }

  @Test func `the stamp that replaces one that was given up does not inherit its age`() {
    let stamp = Stamp(generation: 7, value: 70)
    var fixture = nodeAhead(years: 26, knowing: [one.holding(stamp)])
    fixture.responding = []
    fixture.requestSet(5, id: 2)
    fixture.advance(by: .milliseconds(10))

    fixture.correctClock()
    _ = fixture.handle(.timePassed)

    #expect(fixture.node.stamp == stamp)
    #expect(fixture.ack?.age == .unknown)
  }

  @Test func `a write that was given up is not reported as lost when others write later`() {
    var member = Peer(1)
    member.stamp = Stamp(generation: 7, value: 70)
    var fixture = nodeAhead(years: 26, knowing: [member])
    _ = fixture.handle(.setRequested(5, RequestID(2)))

    fixture.correctClock()
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.stamp == member.stamp)

    member.stamp = Stamp(generation: 7, value: 71)
    fixture.receive(from: member)
    #expect(fixture.node.stamp == member.stamp)
    #expect(fixture.status.overwrittenWrites == 0)
  }

  /// Such a node uses the release date in place of its clock, but must measure the skew from its real clock.
  @Test func `a node whose clock is before the release reports the full skew`() {
    var fixture = NodeFixture(wall: NodeFixture.wall - 300 * Self.day)
    var member = one
    member.incarnation += 30 * Self.day

    let skews = fixture.join([member]).reportedSkews

    #expect(!skews.isEmpty)
    // We are 300 days behind, and the member is 30 days ahead.
    #expect(skews.allSatisfy { (days(329)..<days(331)).contains($0) })
  }

  @Test(arguments: [1, 25] as [UInt64])
  func `a stamp accepted within the tolerance stays, and later writes go on top of it`(years: UInt64) {
    // The tolerance is the distance between the two ceilings, 25 years.
    var fixture = nodeAhead(years: years)
    let futureStamp = fixture.node.stamp
    fixture.correctClock()
    // At the limit the stamp is at the members' ceiling, which has to rise before the next generation fits.
    fixture.skipTime(.microseconds(1))

    let effects = fixture.handle(.setRequested(5, RequestID(2)))

    #expect(effects.results == [.done(Stamp(generation: futureStamp.generation + 1, value: 5))])
    #expect(fixture.status.retractions == 0)
  }

  /// A rumour whose incarnation is over a day ahead counts as dropped.
  @Test(
    arguments: [
      (ahead: day - second, drops: 0),
      (ahead: day + second, drops: 1),
    ] as [(UInt64, UInt64)])
  func `a node pings an unknown member, however far ahead others say its clock is`(ahead: UInt64, drops: UInt64) {
    var fixture = NodeFixture()
    fixture.join([one])

    let effects = fixture.receive(from: one, rumours: [two.record(incarnation: NodeFixture.wall + ahead)])

    #expect(fixture.member(two) == nil)
    #expect(effects.sent(.ping, to: two.address).count == 1)
    #expect(fixture.node.outbox.counters.dropCount(.incarnation) == drops)
  }

  @Test func `a node whose clock is far behind accepts rumours about incarnations that it knows first-hand`() {
    // Without a release date, the node cannot use that date in place of its slow clock.
    var fixture = NodeFixture(wall: NodeFixture.wall - 30 * Self.day) { $0.released = 0 }
    fixture.join([one, two])
    let accusation = two.record(.suspect, accuser: one.address)

    fixture.receive(from: one, rumours: [accusation])
    #expect(fixture.member(two)?.status == .suspect)

    fixture.receive(from: one, rumours: [two.record(.left)])
    #expect(fixture.member(two)?.status == .left)
    #expect(fixture.node.outbox.counters.dropCount(.incarnation) == 0)
  }

  /// Such a clock reads as 0.
  @Test func `others understand a node whose clock is before 1970`() {
    var fixture = NodeFixture(wall: 0)

    fixture.join([one])

    #expect(fixture.member(one)?.status == .alive)
  }

  @Test func `a clock that is too far ahead is reported at once, and then more and more rarely`() {
    var fixture = NodeFixture()
    var member = one
    member.incarnation = NodeFixture.wall + 3 * Self.day

    var skews = fixture.join([member]).reportedSkews
    for _ in 0..<3600 { skews += fixture.advance(by: .seconds(1)).reportedSkews }

    // The interval starts at 10 s and doubles, which gives about nine reports in an hour.
    #expect((8...10).contains(skews.count))
    #expect(skews.allSatisfy { $0 > days(2) })
    #expect(skews.allSatisfy { $0 <= days(3) })
    #expect(fixture.status.clocksAhead == 1)
  }

  @Test func `a clock that is less than two days ahead is not reported`() {
    var fixture = NodeFixture()
    var member = one
    member.incarnation = NodeFixture.wall + 2 * Self.day - Self.second

    var effects = fixture.join([member])
    effects += fixture.advance(by: .seconds(60))

    #expect(effects.reportedSkews.isEmpty)
    #expect(fixture.status.clocksAhead == 0)
  }

  @Test func `a node that gives up its stamp adopts a member's, even if that member is first in its list`() {
    var member = Peer(1)
    member.stamp = Stamp(generation: 7, value: 70)
    var fixture = nodeAhead(years: 26, at: Peer(9).address, knowing: [member])

    fixture.correctClock()
    _ = fixture.handle(.timePassed)

    #expect(fixture.node.stamp == member.stamp)
  }

  @Test func `a clock that steps back does not take the node's time back`() {
    var fixture = NodeFixture.settled(peers: 1)
    let time = fixture.node.context.time

    fixture.skipTime(.milliseconds(-500))
    _ = fixture.handle(.timePassed)

    #expect(fixture.node.context.time == time)
  }
}
