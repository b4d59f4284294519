// The generation that a write takes, and the age that a node keeps beside its stamp.
//
// A generation is the cluster's clock. If that is not above the held stamp's last generation, or no clock is set, a
// write *counts on*: it takes that generation + 1 + half the stamp's age.

import Testing

@testable import UnumCore

struct RegisterTests {
  // MARK: The next generation

  @Test func `a write takes the clock in microseconds as its generation`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.advance(by: .microseconds(123))

    let effects = fixture.requestSet(1)

    #expect(effects.results == [.done(Stamp(generation: NodeFixture.wall + 2_000_123, value: 1))])
  }

  /// The held stamp is 11 microseconds old, so counting on adds 1 + 5.
  @Test(arguments: [(held: -1, next: 0), (held: 0, next: 6), (held: 1000, next: 1006)])
  func `a write counts on only if the clock is not above the held generation`(held: Int, next: Int) {
    var fixture = NodeFixture.settled(peers: 1)

    fixture.receiveGossip(fixture.stamp(1, in: .microseconds(held)), age: .known(.microseconds(11)))

    #expect(fixture.nextGeneration == fixture.generation(in: .microseconds(next)))
  }

  @Test func `writes within one microsecond keep their order`() {
    var fixture = NodeFixture.settled(peers: 1)

    let effects = fixture.requestSet(1) + fixture.requestSet(0, id: 2)

    #expect(effects.published == [fixture.stamp(1), fixture.stamp(0, in: .microseconds(1))])
  }

  @Test func `without any clock a write counts on`() {
    var fixture = NodeFixture.withClocks([], wall: 1_000_000)
    fixture.receiveNotify(Stamp(generation: 7, value: 1))

    fixture.advance(by: .seconds(4))

    #expect(fixture.nextGeneration == 7 + 1 + 2_000_000)
  }

  @Test func `the clock catches up with writes that count on`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveNotify(fixture.stamp(1, in: .seconds(2)))
    var leads: [UInt64] = []

    for value: Int64 in [0, 1, 0, 1, 0] {
      fixture.advance(by: .seconds(1))
      fixture.requestSet(value)
      leads.append(fixture.node.stamp.generation - fixture.generation())
    }

    #expect(leads == [1_500_001, 1_000_002, 500_003, 0, 0])
  }

  @Test func `a write counts on from the one that waits for the disk, by half of that one's age`() throws {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    let ahead = fixture.stamp(0, in: .seconds(60))
    fixture.receiveGossip(ahead, age: .known(.seconds(10)))
    _ = fixture.handle(.stored)

    fixture.requestSet(1)
    fixture.advance(by: .milliseconds(4))
    fixture.requestSet(0, id: 2)
    let effects = fixture.handle(.stored) + fixture.handle(.stored)

    let first = ahead.generation + 1 + 5_000_000
    #expect(effects.published.map(\.generation) == [first, first + 1 + 2_000])
  }

  /// The timer's end takes the generation after that of its write.
  @Test(arguments: [(held: -2, next: 0), (held: -1, next: 6), (held: 1000, next: 1007)])
  func `behind a timed stamp a write counts on from the generation of its end`(held: Int, next: Int) {
    var fixture = NodeFixture.settled(peers: 1)
    let timed = Stamp.timed(generation: fixture.generation(in: .microseconds(held)), value: 1, seconds: 9, then: 0)

    fixture.receiveGossip(timed, age: .known(.microseconds(10)))

    #expect(fixture.nextGeneration == fixture.generation(in: .microseconds(next)))
  }

  @Test func `a restored stamp counts on from the start of the process`() {
    let ahead = Stamp(generation: NodeFixture.wall + 60_000_000, value: 1)
    var fixture = NodeFixture(restored: ahead)

    fixture.advance(by: .seconds(4))

    #expect(fixture.nextGeneration == ahead.generation + 1 + 2_000_000)
  }

  @Test func `a restored node holds its stamp from the start, and a write wins over it`() {
    let kept = Stamp(generation: 7, value: 70)
    var fixture = NodeFixture(restored: kept)

    let older = fixture.receiveNotify(Stamp(generation: 3, value: 9))
    #expect(older.published.isEmpty)
    #expect(fixture.node.stamp == kept)

    // A write waits 1.5 s, as on any new node: others may hold a newer stamp.
    var effects = fixture.requestSet(5)
    effects += fixture.advance(by: .milliseconds(1499))
    #expect(effects.results.isEmpty)

    effects = fixture.advance(by: .milliseconds(1))
    #expect(effects.results == [.done(fixture.stamp(5, in: .zero - fixture.elapsed))])
    #expect(fixture.lostWrites == LostWrites())
  }

  // MARK: The age

  @Test func `the age of a node's own write is known, and travels with the stamp`() {
    var fixture = NodeFixture.settled(peers: 1)

    let pushes = fixture.requestSet(1).sent
    fixture.advance(by: .seconds(3))

    #expect(pushes.first?.message.age == .known(.zero))
    #expect(fixture.ack?.age == .known(.seconds(3)))
  }

  @Test func `a write ages while it waits for the disk`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.requestSet(1)
    fixture.advance(by: .milliseconds(300))

    _ = fixture.handle(.stored)

    #expect(fixture.ack?.age == .known(.milliseconds(300)))
  }

  @Test func `a node keeps the greatest age that it is told`() {
    var fixture = NodeFixture.settled(peers: 1)
    let stamp = fixture.stamp(1)
    var ages: [StampAge?] = []

    for seconds in [5, 3, 8] {
      fixture.receiveGossip(stamp, age: .known(.seconds(seconds)))
      ages.append(fixture.ack?.age)
    }

    #expect(ages == [.known(.seconds(5)), .known(.seconds(5)), .known(.seconds(8))])
  }

  @Test func `the age of one stamp says nothing of another`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveGossip(fixture.stamp(0), age: .known(.seconds(5)))

    fixture.receiveGossip(fixture.stamp(1, in: .seconds(-1)), age: .known(.seconds(9)))
    #expect(fixture.ack?.age == .known(.seconds(5)))

    fixture.receiveGossip(fixture.stamp(1), age: .atLeast(.seconds(1)))
    #expect(fixture.ack?.age == .atLeast(.seconds(1)))
  }

  @Test(arguments: [false, true])
  func `the age of a stamp from a disk or a notify is unknown until a member knows it`(isFromDisk: Bool) {
    let stamp = Stamp(generation: NodeFixture.wall, value: 1)
    var fixture = NodeFixture(restored: isFromDisk ? stamp : .initial)
    if !isFromDisk { fixture.receiveNotify(stamp) }
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(2))
    #expect(fixture.ack?.age == .atLeast(.seconds(2)))

    fixture.receiveGossip(stamp, age: .atLeast(.seconds(3)))
    #expect(fixture.ack?.age == .atLeast(.seconds(3)))

    fixture.receiveGossip(stamp, age: .known(.seconds(4)))
    #expect(fixture.ack?.age == .known(.seconds(4)))

    fixture.receiveNotify(stamp)
    fixture.receiveGossip(stamp, age: .unknown)
    #expect(fixture.ack?.age == .known(.seconds(4)))
  }

  @Test func `an age runs in a stall`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.requestSet(1)

    fixture.skipTime(.seconds(60))

    #expect(fixture.ack?.age == .known(.seconds(60)))
  }

  @Test func `after a stall a member's age counts as unknown, until a later ping has its ack`() {
    var fixture = NodeFixture.settled(peers: 1)
    let member = Peer(1).holding(fixture.stamp(1), age: .known(.seconds(1)))
    fixture.responding = [member]
    fixture.skipTime(.seconds(60))

    fixture.receive(from: member)
    #expect(fixture.ack?.age == .atLeast(.seconds(1)))

    fixture.advance(by: .seconds(1))
    #expect(fixture.ack?.age == .known(.seconds(2)))
  }

  @Test func `an age does not follow the wall clock`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.requestSet(1)

    fixture.wallAtStart += 60_000_000
    fixture.advance(by: .seconds(1))

    #expect(fixture.ack?.age == .known(.seconds(1)))
  }

  @Test(arguments: [false, true])
  func `a timer's end has the age of its write, whoever ends the timer`(isEndedByMember: Bool) throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.request(Write(.setTimed(1, for: .seconds(5), then: 0)))
    let end = Stamp(generation: fixture.generation() + 1, value: 0)
    fixture.advance(by: .seconds(4))

    if isEndedByMember { fixture.receiveGossip(end, age: .unknown) }
    fixture.advance(by: .seconds(2))

    #expect(fixture.node.stamp == end)
    #expect(fixture.ack?.age == .known(.seconds(6)))
  }

  @Test func `the time of the last change is set when a stamp is adopted, not when it arrives again`() {
    var fixture = NodeFixture.settled(peers: 1)
    let stamp = fixture.stamp(1)
    fixture.receiveGossip(stamp, age: .unknown)
    let adoptedAt = fixture.node.context.time
    fixture.advance(by: .milliseconds(10))

    let effects = fixture.receiveGossip(stamp, age: .known(.seconds(1)))

    #expect(effects.published.isEmpty)
    #expect(fixture.node.replica.register.changedAt == adoptedAt)
  }
}
