// What a node does after a time in which it did not run, such as a stopped container or a sleeping laptop. It accuses
// nobody for that time, and if it slept for longer than others remember, it joins again.
//
// A *stall* is a timer that is more than 200 ms late. A *long sleep* is a stall beyond the tombstone lifetime, after
// which the node forgets its members. *Local health* is Lifeguard's score: higher is worse.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// Stops the node until its next deadline is overdue by `delay`.
  fileprivate mutating func missDeadline(by delay: Duration) { time = (node.nextDeadline + delay).microseconds }
}

struct StallTests {
  @Test(arguments: [Duration.milliseconds(201), .milliseconds(350), .seconds(1), .seconds(30)])
  func `a node accuses nobody because of its own stall`(stall: Duration) {
    var fixture = NodeFixture.settled(peers: 5)

    let isProbing = fixture.advance(atMost: .seconds(5)) { $0.node.detector.probe.attempt != nil }
    #expect(isProbing)

    fixture.missDeadline(by: stall)
    // When the process resumes, it reads its socket before it runs its timers.
    var effects = fixture.receive(from: Peer(5))
    effects += fixture.advance(by: .seconds(5))
    #expect(effects.reports.first == .stalled(stall))
    #expect(effects.rumours(about: Peer(1).address).allSatisfy { $0.state == .alive })
    #expect(fixture.status.members.allSatisfy { $0.status == .alive })
    #expect(fixture.node.outbox.counters.stalls == 1)
    #expect(fixture.node.outbox.counters.failedProbes == 0)
  }

  @Test func `a timer that is only 200 ms late is not a stall`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.missDeadline(by: .milliseconds(200))
    let reports = fixture.handle(.timePassed).reports

    let reportsStall = reports.contains { if case .stalled = $0 { true } else { false } }
    #expect(!reportsStall)
    #expect(fixture.node.outbox.counters.stalls == 0)
  }

  @Test func `a busy node whose timer stays due from event to event has not stalled`() {
    var fixture = NodeFixture.settled(peers: 2)
    let due = fixture.node.nextDeadline

    // `moreFollow` postpones the timer. It ends up 450 ms late, but the node has run every 150 ms.
    for event in 1...3 {
      let now = Now(monotonic: due + .milliseconds(150) * event, wall: NodeFixture.wall)
      _ = fixture.node.handle(.timePassed, at: now, moreFollow: true)
    }

    #expect(fixture.node.nextDeadline == due)
    #expect(fixture.node.outbox.counters.stalls == 0)
  }

  @Test func `a suspect gets its full time to refute, counted from the end of our stall`() throws {
    var fixture = NodeFixture.settled(peers: 5)

    fixture.silence(Peer(1))
    let isSuspect = fixture.advance(atMost: .seconds(5)) { $0.member(Peer(1))?.status == .suspect }
    #expect(isSuspect)

    fixture.skipTime(.seconds(60))
    let timeline = fixture.timeline(.seconds(3))

    // A suspect with a single accuser has 1,400 ms, of which a little may have passed before the stall began.
    let millisecondsToDeath = try #require(timeline.times(when: Peer(1), becomes: .dead).first)
    #expect(millisecondsToDeath >= 1_200)
  }

  /// A node normally pauses between refutations, to spare the other members. For them a stall is such a pause too.
  @Test func `a node that stalls just after a refutation refutes the next accusation at once`() {
    var fixture = NodeFixture.settled(peers: 3)
    for state in [Record.State.suspect, .dead] {
      var accusation = fixture.ownRecord
      accusation.state = state
      fixture.receive(from: Peer(1), rumours: [accusation])
      #expect(fixture.ownRecord.incarnation == accusation.incarnation + 1)
      #expect(fixture.ownRecord.state == .alive)

      fixture.skipTime(.seconds(3))
    }

    // No event follows the second stall, so the node has noticed only the first.
    #expect(fixture.node.outbox.counters.stalls == 1)
  }

  @Test func `a stall raises local health by one`() {
    var fixture = NodeFixture.settled(peers: 2)

    fixture.missDeadline(by: .milliseconds(500))
    _ = fixture.handle(.timePassed)

    #expect(fixture.status.localHealth == 1)
  }

  @Test func `a stall does not count towards the time since a member was last heard`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.missDeadline(by: .seconds(60))
    _ = fixture.handle(.timePassed)

    // Right after the stall, and again five seconds later.
    for _ in 0..<2 {
      for peer in [Peer(1), Peer(2)] {
        let heard = try #require(fixture.member(peer)?.lastHeard)
        #expect(heard < .seconds(5), "\(peer.name): \(heard)")
      }
      fixture.advance(by: .seconds(5))
    }
  }

  @Test func `a node that slept past the tombstone lifetime joins again, and at first responds to no pull`() {
    var fixture = NodeFixture.settled(peers: 3) { $0.seeds = ["seed"] }
    fixture.responding = []
    fixture.skipTime(Settings().tombstoneLifetime + .seconds(10))
    let pull = Message.Body.pullOfEverything()

    var effects = fixture.receive(pull, from: Peer(1), nonce: 7, padded: Wire.maximumPlainSize)
    #expect(effects.sent(.page).isEmpty)
    #expect(fixture.status.members.count == 1)

    effects = fixture.advance(by: .milliseconds(200))
    #expect(effects.contains(.resolve(seed: 0)))
  }

  @Test func `many short stalls do not add up to a long sleep`() {
    var fixture = NodeFixture.settled(peers: 3) { $0.tombstoneLifetime = .seconds(600) }
    for _ in 1...3 {
      fixture.skipTime(.seconds(250))
      _ = fixture.handle(.timePassed)
      #expect(fixture.status.members.count == 4)

      fixture.advance(by: .seconds(2))
    }

    #expect(fixture.node.outbox.counters.stalls == 3)
  }

  @Test func `two nodes that slept past the tombstone lifetime find each other again`() {
    var harness = Harness()
    harness.configure = { $0.tombstoneLifetime = .seconds(10) }
    harness.start("a", seeds: ["b"])
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(5))
    for name in ["a", "b"] { harness.pause(name) }
    harness.run(.seconds(60))
    for name in ["a", "b"] { harness.resume(name) }
    let didConverge = harness.run(atMost: .seconds(3)) { harness in
      harness.status(of: "a", on: "b") == .alive
        && harness.status(of: "b", on: "a") == .alive
        && harness["a"].activeMembers == harness["b"].activeMembers
    }

    #expect(didConverge)
  }

  @Test func `a long sleep cancels the probe that it interrupted`() {
    var fixture = NodeFixture.settled(peers: 3)

    fixture.responding = []
    let isProbing = fixture.advance(atMost: .seconds(5)) { $0.node.detector.probe.attempt != nil }
    #expect(isProbing)

    fixture.skipTime(Settings().tombstoneLifetime + .seconds(10))
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.detector.probe.attempt == nil)
  }

  @Test func `after a long sleep a node also contacts the member with the lowest address`() {
    var fixture = NodeFixture { $0.tombstoneLifetime = .seconds(600) }
    var lowest = Peer(1)
    // 9.0.0.1 sorts before the node's own address, which is otherwise the first in its list.
    lowest.address = Address(ipv4: 0x0900_0001, port: 7946)
    fixture.join([lowest, Peer(2)])
    fixture.advance(by: .seconds(2))
    fixture.responding = []

    fixture.skipTime(.seconds(700))
    var effects = fixture.handle(.timePassed)
    effects += fixture.advance(by: .seconds(30))

    #expect(Set(effects.sent(.join).map(\.to)) == [lowest.address, Peer(2).address])
  }
}
