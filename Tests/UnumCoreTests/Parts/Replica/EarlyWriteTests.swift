// A write that waits for its node's start counts from its arrival, so that it undoes no later write.
//
// The node gets a write of 1 at its start. A second later it meets p1, which tells it the cluster's stamp.

import Testing

@testable import UnumCore

struct EarlyWriteTests {
  private static let arrival = NodeFixture.wall
  private static let hour: UInt64 = 3_600_000_000

  private static func known(_ age: Duration) -> StampAge { StampAge(duration: age, isKnown: true) }

  private static func waitingNode(hasDisk: Bool = false) throws -> NodeFixture {
    var fixture = try NodeFixture.joining { $0.hasDisk = hasDisk }.fixture
    fixture.requestSet(1)
    fixture.advance(by: .seconds(1))
    return fixture
  }

  @Test func `it takes its arrival as its generation and age`() throws {
    var fixture = try Self.waitingNode()

    let effects = fixture.join([Peer(1).holding(.earlierWrite)])

    #expect(effects.results == [.done(Stamp(generation: Self.arrival, value: 1))])
    #expect(fixture.ack?.age == Self.known(.seconds(1)))
  }

  @Test(arguments: [
    (lead: UInt64(500_000), age: known(.milliseconds(500))),
    (lead: UInt64(500_000), age: .unknown),
    (lead: hour, age: known(.milliseconds(500))),
  ])
  func `it succeeds and changes nothing if a later write has come`(lead: UInt64, age: StampAge) throws {
    var fixture = try Self.waitingNode()
    let later = Stamp(generation: Self.arrival + lead, value: 0)

    let effects = fixture.join([Peer(1).holding(later, age: age)])

    #expect(effects.results == [.done(Stamp(generation: Self.arrival, value: 1))])
    #expect(effects.published == [later])
    #expect(fixture.lostWrites.overwritten == 0)
  }

  @Test(arguments: [known(.seconds(2)), .unknown])
  func `it replaces an earlier write whose generation is ahead of the clock`(age: StampAge) throws {
    var fixture = try Self.waitingNode()

    fixture.join([Peer(1).holding(Stamp(generation: Self.arrival + Self.hour, value: 0), age: age)])

    #expect(fixture.node.stamp.value == 1)
  }

  @Test func `it replaces an earlier write that looks young because its datagram was delayed`() throws {
    var fixture = try Self.waitingNode()

    fixture.join([Peer(1).holding(Stamp(generation: Self.arrival - 1, value: 0), age: Self.known(.zero))])

    #expect(fixture.node.stamp.value == 1)
  }

  @Test(arguments: [0, hour]) func `of two that come in one microsecond, the second wins`(lead: UInt64) throws {
    var fixture = try NodeFixture.joining().fixture
    fixture.requestSet(1, id: 1)
    fixture.requestSet(0, id: 2)
    fixture.advance(by: .seconds(1))

    fixture.join([Peer(1).holding(Stamp(generation: Self.arrival - 1 + lead, value: 7))])

    #expect(fixture.node.stamp.value == 0)
  }

  @Test(arguments: [false, true]) func `it is answered once the later write is on the disk`(isStored: Bool) throws {
    var fixture = try Self.waitingNode(hasDisk: true)
    let later = Stamp(generation: Self.arrival + 500_000, value: 0)
    if isStored {
      fixture.receiveNotify(later)
      _ = fixture.handle(.stored)
    }

    let early = fixture.join([Peer(1).holding(later)])

    #expect(early.results == [])
    #expect(fixture.handle(.stored).results == [.done(Stamp(generation: Self.arrival, value: 1))])
  }
}
