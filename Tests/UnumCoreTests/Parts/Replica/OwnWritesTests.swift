// What a node reports when another stamp replaces its last write: *overwritten* if that stamp is older than the write,
// *unknown* if the node learns no age within two seconds, and otherwise nothing.

import Testing

@testable import UnumCore

struct OwnWritesTests {
  /// A node that wrote 1 a second ago.
  private var fixture = NodeFixture.settled(peers: 1)
  private let written: Stamp
  /// A greater stamp with the value 0.
  private let rival: Stamp
  private let older = StampAge.known(.seconds(5))

  init() {
    written = fixture.stamp(1)
    rival = fixture.stamp(0, in: .seconds(60))
    fixture.requestSet(1)
    fixture.advance(by: .seconds(1))
  }

  @Test(arguments: [StampAge.known(.microseconds(1_000_001)), .atLeast(.microseconds(1_000_001))])
  mutating func `a write that an older stamp replaces is reported as overwritten, at once and only once`(age: StampAge)
  {
    var effects = fixture.receiveGossip(rival, age: age)
    #expect(effects.losses == [.writeOverwritten(written, by: rival)])

    effects = fixture.receiveGossip(Stamp(generation: rival.generation + 1, value: 0), age: older)
    effects += fixture.advance(by: .seconds(5))
    #expect(effects.losses == [])
    #expect(fixture.lostWrites == LostWrites(overwritten: 1))
  }

  @Test mutating func `a lost write is not written again`() {
    fixture.receiveGossip(rival, age: older)

    let effects = fixture.advance(by: .seconds(10))

    #expect(effects.published == [])
    #expect(fixture.node.stamp == rival)
  }

  @Test(arguments: [Duration.zero, .seconds(1)]) mutating func `a later write is no loss`(age: Duration) {
    let effects = fixture.receiveGossip(rival, age: .known(age)) + fixture.advance(by: .seconds(5))

    #expect(effects.losses == [])
    #expect(fixture.lostWrites == LostWrites())
  }

  @Test mutating func `a lesser stamp is no loss, whatever its age`() {
    let lesser = Stamp(generation: written.generation, value: 0)

    let effects = fixture.receiveGossip(lesser, age: older) + fixture.advance(by: .seconds(5))

    #expect(effects.losses == [])
  }

  @Test mutating func `a stamp whose age stays unknown is reported after two seconds`() {
    var effects = fixture.receiveNotify(rival)
    effects += fixture.advance(by: .seconds(2) - .microseconds(1))
    #expect(effects.losses == [])

    effects = fixture.advance(by: .microseconds(1))
    #expect(effects.losses == [.writeUnknown(written, by: rival)])

    effects = fixture.advance(by: .seconds(5)) + fixture.receiveGossip(rival, age: .known(.seconds(60)))
    #expect(effects.losses == [])
    #expect(fixture.lostWrites == LostWrites(unknown: 1))
  }

  /// The write is 2.9 s old when the age arrives.
  @Test(arguments: [
    (age: Duration.seconds(2), expected: LostWrites()), (age: .seconds(3), expected: LostWrites(overwritten: 1)),
  ])
  mutating func `an age that arrives within two seconds decides`(age: Duration, expected: LostWrites) {
    fixture.receiveNotify(rival)
    fixture.advance(by: .milliseconds(1900))

    fixture.receiveGossip(rival, age: .known(age))
    fixture.advance(by: .seconds(5))

    #expect(fixture.lostWrites == expected)
  }

  /// A datagram that was delayed on its way states too low an age.
  @Test mutating func `a greater age still shows the loss after a stamp has seemed later`() {
    fixture.receiveGossip(rival, age: .known(.zero))
    fixture.advance(by: .milliseconds(100))

    let effects = fixture.receiveGossip(rival, age: older)

    #expect(effects.losses == [.writeOverwritten(written, by: rival)])
  }

  @Test(arguments: [StampAge.known(.seconds(5)), .unknown])
  mutating func `the same value without a timer is no loss`(age: StampAge) {
    let same = Stamp(generation: rival.generation, value: 1)

    let effects = fixture.receiveGossip(same, age: age) + fixture.advance(by: .seconds(5))

    #expect(effects.losses == [])
  }

  @Test mutating func `the same value ends the doubt that a stamp of unknown age has raised`() {
    fixture.receiveNotify(rival)
    fixture.advance(by: .seconds(1))
    let same = Stamp(generation: rival.generation + 1, value: 1)

    let effects = fixture.receiveNotify(same) + fixture.advance(by: .seconds(5))

    #expect(effects.losses == [])
  }

  @Test mutating func `the same value does not hide a loss that follows`() {
    fixture.receiveGossip(Stamp(generation: rival.generation - 1, value: 1), age: older)
    fixture.advance(by: .seconds(5))

    let effects = fixture.receiveGossip(rival, age: .known(.seconds(60)))

    #expect(effects.losses == [.writeOverwritten(written, by: rival)])
  }

  @Test(arguments: [(true, false), (false, true), (true, true)])
  mutating func `the same value is a loss if either write has a timer`(oursIsTimed: Bool, theirsIsTimed: Bool) {
    let timer = Stamp.Timer(duration: .seconds(60), then: 0)
    fixture.request(Write(oursIsTimed ? .setTimed(1, for: .seconds(60), then: 0) : .set(1)))
    let ours = fixture.node.stamp
    let theirs = Stamp(generation: rival.generation, value: 1, timer: theirsIsTimed ? timer : nil)

    let effects = fixture.receiveGossip(theirs, age: older)

    #expect(effects.losses == [.writeOverwritten(ours, by: theirs)])
  }

  @Test mutating func `the end of a write's own timer is no loss`() {
    fixture.request(Write(.setTimed(1, for: .seconds(1), then: 0)))

    let effects = fixture.advance(by: .seconds(5))

    #expect(effects.published.map(\.value) == [0])
    #expect(effects.losses == [])
  }

  @Test mutating func `only the last write is judged`() {
    fixture.requestSet(0)
    fixture.requestSet(1)
    let last = fixture.node.stamp

    let effects = fixture.receiveGossip(rival, age: older)

    #expect(effects.losses == [.writeOverwritten(last, by: rival)])
    #expect(fixture.lostWrites == LostWrites(overwritten: 1))
  }

  @Test mutating func `a new write ends the doubt about the one before`() {
    fixture.receiveNotify(rival)
    fixture.advance(by: .seconds(1))

    let effects = fixture.requestSet(1) + fixture.advance(by: .seconds(5))

    #expect(effects.losses == [])
  }

  @Test mutating func `a later write that replaced one of ours does not hide the doubt about our next`() {
    fixture.receiveGossip(rival, age: .known(.zero))
    fixture.requestSet(1)
    let next = fixture.node.stamp
    let notified = Stamp(generation: next.generation + 1, value: 0)

    let effects = fixture.receiveNotify(notified) + fixture.advance(by: .seconds(2))

    #expect(effects.losses == [.writeUnknown(next, by: notified)])
  }

  /// The stamp that arrives is 20 s old, and the write 31 s.
  @Test mutating func `a write that was made during our stall is a later one`() {
    fixture.skipTime(.seconds(30))
    fixture.responding = [Peer(1).holding(rival, age: .known(.seconds(20)))]

    let effects = fixture.receive(from: fixture.responding[0]) + fixture.advance(by: .seconds(5))

    #expect(effects.published == [rival])
    #expect(effects.losses == [])
  }

  @Test func `nothing is reported after a restart`() {
    var restarted = NodeFixture(restored: written)
    restarted.join([Peer(1)])

    let effects = restarted.receiveGossip(rival, age: older) + restarted.advance(by: .seconds(5))

    #expect(effects.published == [rival])
    #expect(effects.losses == [])
  }
}
