// Timed writes on one node: the countdown, its end, and writes on top.
//
// `.setTimed(5, for: duration, then: 9)` holds 5 for that long, and then 9 in the next generation. With `then: nil`,
// the earlier value returns.

import Testing

@testable import UnumCore

extension NodeFixture {
  @discardableResult
  fileprivate mutating func write(_ change: Write.Change) -> [Effect] { request(Write(change)) }

  @discardableResult
  fileprivate mutating func receiveGossip(_ stamp: Stamp, secondsLeft: Int) -> [Effect] {
    var peer = Peer(1)
    peer.stamp = stamp
    peer.timeLeft = .seconds(secondsLeft)
    return receive(from: peer)
  }
}

extension [Effect] {
  /// The time left on the timer in each write to the disk.
  fileprivate var storedTimes: [Duration?] {
    var times: [Duration?] = []
    for case .store(_, let timeLeft, _) in self { times.append(timeLeft) }
    return times
  }
}

struct TimedWritesTests {
  private let timedStamp = Stamp.timed(generation: 1, value: 5, seconds: 10, then: 9)

  @Test func `a timed write ends on the microsecond`() {
    var fixture = NodeFixture.settled(peers: 1)
    let written = Stamp.timed(generation: fixture.generation(), value: 5, seconds: 10, then: 9)

    var effects = fixture.write(.setTimed(5, for: .seconds(10), then: 9))
    #expect(effects.results == [.done(written)])

    effects = fixture.advance(by: .seconds(10) - .microseconds(1))
    #expect(effects.published.isEmpty)
    #expect(fixture.status.timeLeft == .microseconds(1))

    effects = fixture.advance(by: .microseconds(1))
    #expect(effects.published == [Stamp(generation: written.generation + 1, value: 9)])
    #expect(effects.reports.contains(.timerEnded(written)))
    #expect(fixture.status.timeLeft == nil)
  }

  @Test func `the original value returns, however often a timed write is renewed`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.set(3))
    for _ in 0..<3 {
      fixture.write(.setTimed(5, for: .seconds(2), then: nil))
      let effects = fixture.advance(by: .seconds(1.5))
      #expect(effects.published.isEmpty)
    }
    let lastRenewal = fixture.node.stamp

    let effects = fixture.advance(by: .seconds(0.5))

    #expect(effects.published == [Stamp(generation: lastRenewal.generation + 1, value: 3)])
  }

  @Test func `a write on top of a timed write wins over a cut-off node that ends the timer`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.setTimed(5, for: .seconds(10), then: 9))
    let endOfTimer = try #require(fixture.node.stamp.end)
    fixture.write(.set(-1))
    var effects = fixture.advance(by: .seconds(20))
    effects += fixture.receiveGossip(endOfTimer, secondsLeft: 0)

    #expect(effects.published.isEmpty)
    #expect(fixture.node.stamp == Stamp(generation: endOfTimer.generation + 1, value: -1))
    #expect(fixture.status.overwrittenWrites == 0)
  }

  @Test func `members shorten the countdown but never lengthen it`() {
    var fixture = NodeFixture.settled(peers: 1)

    fixture.receiveGossip(timedStamp, secondsLeft: 8)
    #expect(fixture.status.timeLeft == .seconds(8))

    fixture.receiveGossip(timedStamp, secondsLeft: 9)
    #expect(fixture.status.timeLeft == .seconds(8))

    fixture.receiveGossip(timedStamp, secondsLeft: 4)
    #expect(fixture.status.timeLeft == .seconds(4))

    fixture.receiveGossip(.timed(generation: 1, value: 4, seconds: 10, then: 9), secondsLeft: 1)
    #expect(fixture.status.timeLeft == .seconds(4), "the time of a lesser stamp says nothing about ours")
  }

  @Test func `a datagram rounds the time left up to a millisecond`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveGossip(timedStamp, secondsLeft: 8)
    fixture.advance(by: .microseconds(1_999))

    let acks = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 7).sent(.ack)

    #expect(acks.map(\.message.timeLeft) == [.milliseconds(7_999)])
  }

  @Test func `after a stall a node reads the renewal before it ends a timer`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveGossip(timedStamp, secondsLeft: 10)
    fixture.skipTime(.seconds(60))
    let renewal = Stamp.timed(generation: 3, value: 5, seconds: 10, then: 9)

    var effects = fixture.handle(.timePassed)
    effects += fixture.receiveGossip(timedStamp, secondsLeft: 1)
    effects += fixture.receiveGossip(renewal, secondsLeft: 10)
    effects += fixture.advance(by: .seconds(2))

    #expect(effects.published == [renewal])
  }

  @Test func `a timer that was not renewed ends within a second after a stall`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveGossip(timedStamp, secondsLeft: 10)
    fixture.skipTime(.seconds(60))

    let effects = fixture.advance(by: .seconds(1))

    #expect(effects.published.map(\.value) == [9])
  }

  @Test func `a second stall does not postpone the end again`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveGossip(timedStamp, secondsLeft: 10)
    fixture.skipTime(.seconds(60))
    _ = fixture.handle(.timePassed)
    fixture.skipTime(.seconds(2))

    let effects = fixture.handle(.timePassed)

    #expect(effects.published.map(\.value) == [9])
  }

  @Test func `a voter that wakes from a stall cannot end a timer that was renewed`() {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    harness.startCluster(["a", "b", "c"])
    harness.run(.seconds(5))
    let timedWrite = Write(.setTimed(5, for: .seconds(10), then: 9))
    harness.handle("a", .writeRequested(timedWrite, RequestID(1)))
    harness.run(.seconds(5))
    harness.pause("c")
    harness.handle("a", .writeRequested(timedWrite, RequestID(2)))
    harness.run(.seconds(6))

    harness.resume("c")
    harness.run(.seconds(2))

    let values = harness.effects(since: 0).published.map(\.value)
    #expect(Set(values) == [5])
  }

  @Test func `an expired timer ends before the next write`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.setTimed(5, for: .seconds(10), then: 8))
    fixture.advance(by: .milliseconds(9_999))
    fixture.skipTime(.milliseconds(1))

    let effects = fixture.write(.set(9))

    #expect(effects.published.map(\.value) == [8, 9])
  }

  @Test func `a restart goes on with the time on the disk`() {
    var fixture = NodeFixture(restored: timedStamp, timeLeft: .seconds(3))

    var effects = fixture.advance(by: .milliseconds(2_999))
    #expect(effects.published.isEmpty)

    effects = fixture.advance(by: .milliseconds(1))
    #expect(effects.published.map(\.value) == [9])
  }

  @Test func `a process that has just started stores the time after 1, 2, 4 seconds and so on`() {
    var fixture = NodeFixture(restored: timedStamp, timeLeft: .seconds(9)) { $0.hasDisk = true }
    var effects: [Effect] = []
    while fixture.elapsed < .milliseconds(8500) {
      effects += fixture.advance(by: .milliseconds(500))
      effects += fixture.handle(.stored)
    }

    let storeTimes: [Duration] = [.seconds(1), .seconds(2), .seconds(4), .seconds(8)]
    #expect(effects.storedTimes == storeTimes.map { Duration.seconds(9) - $0 })
  }

  @Test func `the disk gets the time each minute and at a leave`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    // A process that is less than a minute old would store more often.
    fixture.advance(by: .seconds(60))

    var effects = fixture.write(.setTimed(5, for: .seconds(100), then: 0))
    #expect(effects.storedTimes == [.seconds(100)])

    fixture.advance(by: .milliseconds(100))
    _ = fixture.handle(.stored)
    effects = fixture.advance(by: .seconds(60))
    #expect(effects.storedTimes == [.seconds(40)], "the countdown began when the disk had the write")

    _ = fixture.handle(.stored)
    fixture.advance(by: .seconds(5))
    effects = fixture.handle(.leaveRequested)
    #expect(effects.storedTimes == [.seconds(35)])
  }

  @Test func `a voter stores the time with its votes, although they have not changed`() {
    var voter = VoterFixture.seated()
    voter.advance(by: .seconds(60))
    voter.receive(
      .commit(VoterFixture.state(round: 6, stamp: .timed(generation: 4, value: 5, seconds: 100, then: 0))), from: 1)

    // Skip the sync of the commit. The next sync comes 60 seconds into the 100.
    voter.advance(by: .seconds(30))
    let times = voter.advance(by: .seconds(31)).compactMap {
      if case .storeVotes(_, _, let left) = $0 { left } else { nil }
    }

    #expect(times == [.seconds(40)])
  }

  /// A datagram to an unverified peer has no room for the timer, and the stamp would never end without it.
  @Test func `an unverified peer learns nothing of a timed stamp`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.receiveGossip(timedStamp, secondsLeft: 8)
    let effects = fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 7)
    let ack = try #require(effects.sent(.ack).first).message

    #expect(ack.withholdsStamp)
    #expect(!ack.sender.isAuthoritative)
  }

  @Test func `members that withhold their stamps do not count towards the majority`() {
    var fixture = NodeFixture { $0.size = 3 }
    var peers = [Peer(1), Peer(2)]
    for index in peers.indices {
      // These two fields together mean that the stamp is withheld.
      peers[index].stamp = .minimum
      peers[index].isAuthoritative = false
    }
    fixture.join(peers, responding: false)

    // The test acks by hand, because a responding peer would adopt the node's stamp.
    for _ in 0..<40 {
      for ping in fixture.advance(by: .milliseconds(100)).sent(.ping) {
        for peer in peers where peer.address == ping.to {
          fixture.receive(.ack, from: peer, nonce: ping.message.nonce)
        }
      }
    }

    #expect(fixture.node.state.unreadyReason == .withoutMajority(met: 1, needed: 2))
  }

  @Test(arguments: [
    (bit: 0, isOn: true, expected: 0b1011),
    (bit: 1, isOn: true, expected: 0b1010),
    (bit: 1, isOn: false, expected: 0b1000),
    (bit: 63, isOn: true, expected: Int64.min + 0b1010),
  ])
  func `the voters change one bit, and the others stay`(bit: Int, isOn: Bool, expected: Int64) {
    var stamp = Stamp(generation: 1, value: 0b1010)

    let result = ConsensusOperation(.setBit(bit, to: isOn)).apply(to: &stamp)

    #expect(result == .done(Stamp(generation: 2, value: expected)))
  }

  @Test func `a timer without then restores the write that still waits for the disk`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.write(.set(0))
    fixture.write(.setTimed(1, for: .seconds(10), then: nil))

    // One sync for the first write, and one for the write that waited behind it.
    for _ in 0..<2 { _ = fixture.handle(.stored) }

    #expect(fixture.node.stamp == .timed(generation: fixture.generation() + 1, value: 1, seconds: 10, then: 0))
  }

  @Test func `the voters refuse a bit while a timer runs`() {
    var stamp = timedStamp

    let result = ConsensusOperation(.setBit(1, to: true)).apply(to: &stamp)

    #expect(result == .timerRunning(timedStamp))
    #expect(stamp == timedStamp)
  }
}
