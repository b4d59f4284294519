// A starting node asks before it answers: while it waits, and for three seconds at most, readers get no value from it.

import Testing

@testable import UnumCore

struct AskingTests {
  @Test func `a node that waits for longer withholds the value on its disk for three seconds`() {
    var fixture = NodeFixture(restored: .earlierWrite) { $0.size = 3 }

    fixture.advance(by: .milliseconds(2_999))
    #expect(fixture.node.state.withholdsValue)

    let states = fixture.advance(by: .milliseconds(1)).states
    #expect(states.map(\.withholdsValue) == [false])
    #expect(fixture.node.state.unreadyReason == .withoutMajority(met: 1, needed: 2))
  }

  @Test func `the three seconds count from the start, however long the look-up takes`() {
    var fixture = NodeFixture(restored: .earlierWrite) { $0.seeds = ["seed"] }
    fixture.advance(by: .seconds(2))
    fixture.resolveSeed(to: [Peer(1).address])

    fixture.advance(by: .seconds(1))

    #expect(!fixture.node.state.withholdsValue)
    #expect(fixture.node.state.unreadyReason == .starting)
  }

  @Test func `a node whose wait times out earlier answers from then on`() {
    var fixture = NodeFixture(restored: .earlierWrite)

    fixture.advance(by: .milliseconds(1_499))
    #expect(fixture.node.state.withholdsValue)

    fixture.advance(by: .milliseconds(1))
    #expect(!fixture.node.state.withholdsValue)
  }

  @Test func `a node answers once a ready member has told it the value, and has published that value first`() throws {
    var (fixture, join) = try NodeFixture.joining(restored: .earlierWrite)

    fixture.join([Peer(2).holding(.earlierWrite).nonAuthoritative])
    #expect(fixture.node.state.withholdsValue)

    let effects = fixture.receiveAck(for: join, from: Peer(1).holding(.laterWrite))
    let value = try #require(effects.firstIndex(of: .publish(.laterWrite)))
    let state = try #require(effects.firstIndex(of: .publishState(.ready(.synchronised))))
    #expect(value < state)
  }
}
