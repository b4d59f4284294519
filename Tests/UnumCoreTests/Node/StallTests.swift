// What a node does after a time in which it did not run, such as a stopped container or a sleeping laptop. It accuses
// nobody for that time, and if it slept for longer than others remember, it joins again.

import Testing

@testable import UnumCore

struct StallTests {
  @Test func `a node accuses nobody because of its own stall`() {
    for late in [201, 350, 1_000, 30_000] as [Int64] {
      var fixture = NodeFixture.settled(peers: 5)
      #expect(fixture.advance(atMost: .seconds(5)) { $0.node.detector.probe.attempt != nil })
      let due = fixture.node.nextDeadline.microseconds
      // The process runs again. Either what waited in its socket comes before its timers, or nothing waited.
      fixture.time = due + late * 1000
      let effects = fixture.receive(from: Peer(5)) + fixture.advance(by: .seconds(5))
      #expect(effects.reports.first == .stalled(.milliseconds(late)))
      #expect(effects.rumours(about: Peer(1).address).allSatisfy { $0.state == .alive })
      #expect(fixture.status.members.allSatisfy { $0.status == .alive }, "\(late) ms")
      #expect(fixture.node.outbox.counters.stalls == 1)
      #expect(fixture.node.outbox.counters.failedProbes == 0)
    }
  }

  @Test func `a call that is only 200 ms late is no stall`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.time = fixture.node.nextDeadline.microseconds + 200_000
    #expect(!fixture.handle(.timePassed).reports.contains { if case .stalled = $0 { true } else { false } })
    #expect(fixture.node.outbox.counters.stalls == 0)
  }

  @Test func `a busy node whose timer stays due from event to event has not stalled`() {
    var fixture = NodeFixture.settled(peers: 2)
    let due = fixture.node.nextDeadline
    for event in 1...3 {
      let now = Now(monotonic: due + .milliseconds(150) * event, wall: NodeFixture.wall)
      _ = fixture.node.handle(.timePassed, at: now, moreFollow: true)
    }
    #expect(fixture.node.nextDeadline == due)
    #expect(fixture.node.outbox.counters.stalls == 0)
  }

  @Test func `a suspect gets its full time to refute, counted from the end of our stall`() {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.responding.removeFirst()
    #expect(fixture.advance(atMost: .seconds(5)) { $0.member(Peer(1))?.status == .suspect })
    fixture.time += 60_000_000
    let line = fixture.timeline(.seconds(3))
    let died = line.first { [$0.effect].changes(of: Peer(1)) == [.dead] }?.at ?? 0
    #expect(died >= 1_200, "\(died) ms")
  }

  /// The pause between two responses to accusations is for the others' sake, and their time went on.
  @Test func `a node stopped just after it outbid an accusation outbids the next one when it resumes`() {
    var fixture = NodeFixture.settled(peers: 3)
    for state in [Record.State.suspect, .dead] {
      var accusation = fixture.ownRecord
      accusation.state = state
      fixture.receive(from: Peer(1), rumours: [accusation])
      #expect(fixture.ownRecord.incarnation == accusation.incarnation + 1)
      #expect(fixture.ownRecord.state == .alive)
      fixture.time += 3_000_000
    }
    #expect(fixture.node.outbox.counters.stalls == 1)
  }

  @Test func `a stall raises local health by one`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.time = fixture.node.nextDeadline.microseconds + 500_000
    _ = fixture.handle(.timePassed)
    #expect(fixture.status.localHealth == 1)
  }

  @Test func `a stall does not count towards the time since a member was last heard`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.time = fixture.node.nextDeadline.microseconds + 60_000_000
    _ = fixture.handle(.timePassed)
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
    fixture.time += Settings().tombstoneLifetime.microseconds + 10_000_000
    let pull = Message.Body.pull(after: nil, buckets: .init(repeating: 1, count: 128))
    #expect(fixture.receive(pull, from: Peer(1), nonce: 7, padded: 1184).sent(.page).isEmpty)
    #expect(fixture.status.members.count == 1)
    #expect(fixture.advance(by: .milliseconds(200)).contains { if case .resolve = $0 { true } else { false } })
  }

  @Test func `many short stalls do not add up to a long sleep`() {
    var fixture = NodeFixture.settled(peers: 3) { $0.tombstoneLifetime = .seconds(600) }
    for _ in 1...3 {
      fixture.time += 250_000_000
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
    let isWhole = harness.run(atMost: .seconds(3)) { harness in
      harness.status(of: "a", on: "b") == .alive && harness.status(of: "b", on: "a") == .alive
        && harness["a"].activeMembers == harness["b"].activeMembers
    }
    #expect(isWhole)
  }

  @Test func `a long sleep cancels the probe that it interrupted`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding = []
    #expect(fixture.advance(atMost: .seconds(5)) { $0.node.detector.probe.attempt != nil })
    fixture.time += Settings().tombstoneLifetime.microseconds + 10_000_000
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.detector.probe.attempt == nil)
  }

  @Test func `after a long sleep a node also contacts the member with the lowest address`() {
    var fixture = NodeFixture { $0.tombstoneLifetime = .seconds(600) }
    var lowest = Peer(1)
    lowest.address = Address(ipv4: 0x0900_0001, port: 7946)
    fixture.join([lowest, Peer(2)])
    fixture.advance(by: .seconds(2))
    fixture.responding = []
    fixture.time += 700_000_000
    let effects = fixture.handle(.timePassed) + fixture.advance(by: .seconds(30))
    #expect(Set(effects.sent(.join).map(\.to)) == [lowest.address, Peer(2).address])
  }
}
