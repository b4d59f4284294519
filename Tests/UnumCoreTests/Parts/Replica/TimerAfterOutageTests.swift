// A timer also runs while no node does. The node starts with a write for an hour, all of which its disk has left.

import Testing

@testable import UnumCore

struct TimerAfterOutageTests {
  private static let hour: Duration = .seconds(3600)

  private static func write(ago age: Duration) -> Stamp {
    .timed(generation: NodeFixture.wall - UInt64(age.microseconds), value: 1, seconds: 3600, then: 0)
  }

  /// A node whose clock is two hours fast, a minute after the write.
  private static func nodeWithFastClock(lastSeen: [RememberedMember] = []) -> NodeFixture {
    NodeFixture(
      wall: NodeFixture.wall + UInt64((hour * 2).microseconds), lastSeen: lastSeen, restored: write(ago: .seconds(60)))
  }

  @Test func `a timer whose time has passed ends as soon as the node is ready`() {
    var fixture = NodeFixture(restored: Self.write(ago: Self.hour * 8))

    fixture.advance(by: .seconds(1))
    #expect(fixture.node.stamp.value == 1)

    #expect(fixture.advance(atMost: .seconds(1)) { $0.node.state.valueState == .ready })
    #expect(fixture.node.stamp.value == 0)
  }

  @Test func `a timer that has time left ends an hour after its write`() {
    var fixture = NodeFixture(restored: Self.write(ago: .seconds(3590)))

    fixture.advance(by: .milliseconds(9999))
    #expect(fixture.node.timeLeft(at: fixture.now) == .milliseconds(1))

    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.stamp.value == 0)
  }

  @Test func `a generation from before the release is no time`() {
    var fixture = NodeFixture(restored: .timed(generation: 7, value: 1, seconds: 3600, then: 0))

    fixture.advance(by: .seconds(10))

    #expect(fixture.node.timeLeft(at: fixture.now) == .seconds(3590))
  }

  @Test func `a step of the clock does not end a timer whose age is known`() {
    var fixture = NodeFixture()
    fixture.advance(by: .seconds(2))
    fixture.request(Write(.setTimed(1, for: Self.hour, then: 0)))

    fixture.wallAtStart += UInt64((Self.hour * 2).microseconds)
    fixture.advance(by: .seconds(10))

    #expect(fixture.node.stamp.value == 1)
  }

  @Test func `a node that is cut off does not go by its clock`() {
    var fixture = Self.nodeWithFastClock(lastSeen: NodeFixture.settled(peers: 2).node.lastSeen)

    fixture.advance(by: .seconds(60))

    #expect(fixture.node.state.isCutOff)
    #expect(fixture.node.stamp.value == 1)
  }

  @Test func `nor does one that has not compared most members' clocks`() {
    var fixture = Self.nodeWithFastClock()

    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(10))

    #expect(fixture.node.state.valueState == .ready)
    #expect(fixture.node.stamp.value == 1)
  }

  @Test func `in a large cluster, the few clocks that a node compares suffice`() {
    var fixture = NodeFixture(restored: Self.write(ago: Self.hour * 8))

    fixture.join((1...20).map { Peer($0).withClock(.zero) })
    fixture.advance(by: .seconds(10))

    #expect(fixture.node.stamp.value == 0)
  }

  @Test func `the members' clocks outvote a fast one, and shorten the timer rightly`() {
    var fixture = Self.nodeWithFastClock()

    fixture.join([Peer(1).withClock(.zero), Peer(2).withClock(.zero)])
    fixture.advance(by: .seconds(10))

    #expect(fixture.node.timeLeft(at: fixture.now) == .seconds(3530))
  }
}
