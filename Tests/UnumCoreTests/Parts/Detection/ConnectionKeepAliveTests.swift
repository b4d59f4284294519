// When a node posts to a monitored member by itself. The ticker is off, and the test plays the member's server.
//
// A *post* is a notify over HTTP, which opens a connection or keeps it open. The *ticker* posts to random members.

import Testing

@testable import UnumCore

struct ConnectionKeepAliveTests {
  private let member = Peer(1).address
  private var fixture = NodeFixture.settled(peers: 1) {
    $0.monitoredMembers = 3
    $0.notifyFanout = 0  // Turns the ticker off.
  }

  /// Advances to the node's next post to the member. Returns the seconds that took, rounded up, or nil after 100 s.
  private mutating func secondsUntilPost() -> Int? {
    for second in 1...100 {
      let effects = fixture.advance(by: .seconds(1))
      if effects.notifiedMembers.contains(member) { return second }
    }
    return nil
  }

  private mutating func deliverPost() { _ = fixture.handle(.notifyDelivered(member)) }

  private mutating func endConnection() { _ = fixture.handle(.connectionEnded(member)) }

  @Test mutating func `a connection gets a post when it has been idle for 20 s`() {
    deliverPost()
    #expect(secondsUntilPost() == 20)

    deliverPost()
    fixture.advance(by: .seconds(15))

    // As if the ticker had chosen the member.
    deliverPost()
    #expect(secondsUntilPost() == 20)
  }

  @Test mutating func `a post that was not delivered is repeated`() {
    deliverPost()
    let waits = (0..<3).map { _ in secondsUntilPost() }
    #expect(waits == [20, 6, 6], "the idle time, and then two retries")
  }

  /// As if the member were behind a proxy that closes each connection after a response.
  @Test(arguments: [(lifetimeSeconds: 4, lastWait: 64), (lifetimeSeconds: 5, lastWait: 1)])
  mutating func `reconnecting backs off until a connection has lasted 5 s`(lifetimeSeconds: Int, lastWait: Int) {
    for wait in [1, 2, 4, 8, 16, 32, 64, 64] {
      deliverPost()
      endConnection()
      #expect(secondsUntilPost() == wait)
    }

    deliverPost()
    fixture.advance(by: .seconds(lifetimeSeconds))
    // A later post on the same connection does not reset the connection's age.
    deliverPost()
    endConnection()
    #expect(secondsUntilPost() == lastWait)
  }

  @Test mutating func `a connection that the ticker has restored needs no post`() {
    endConnection()
    deliverPost()

    // A change of the list makes the node reopen any connection that it considers ended.
    fixture.join([Peer(2)])

    #expect(secondsUntilPost() == 20)
  }

  @Test mutating func `a member that has restarted gets a connection without the wait`() {
    endConnection()
    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])
    let restarted = Peer(1).inNextIncarnation
    fixture.responding = [restarted]

    fixture.receive(from: restarted, rumours: [restarted.record()])
    let effects = fixture.advance(by: .milliseconds(200))

    #expect(effects.notifiedMembers == [member])
  }

  @Test mutating func `a member that has just left gets no post`() {
    deliverPost()
    fixture.advance(by: .milliseconds(19_950))  // Just before the next post.

    fixture.receive(from: Peer(1), rumours: [Peer(1).record(.left)])

    #expect(secondsUntilPost() == nil)
  }

  @Test mutating func `a node that leaves keeps no connection open`() {
    _ = fixture.handle(.leaveRequested)
    #expect(secondsUntilPost() == nil)
  }
}
