// Timed writes and single bits in one node without voters: the count, the end, and writes on top.

import Testing

@testable import UnumCore

extension Stamp {
  /// A stamp whose value holds for some seconds.
  static func timed(_ generation: UInt64, _ value: Int64, seconds: Int, then: Int64) -> Stamp {
    Stamp(generation: generation, value: value, timer: Timer(duration: .seconds(seconds), then: then))
  }
}

extension NodeFixture {
  @discardableResult
  fileprivate mutating func write(_ change: Write.Change) -> [Effect] { handle(.writeRequested(change, RequestID(1))) }

  @discardableResult
  fileprivate mutating func hear(_ stamp: Stamp, secondsLeft: Int) -> [Effect] {
    var peer = Peer(1)
    peer.stamp = stamp
    peer.timeLeft = .seconds(secondsLeft)
    return receive(from: peer)
  }
}

extension [Effect] {
  fileprivate var storedTimes: [Duration?] {
    flatMap { effect -> [Duration?] in if case .store(_, _, let left) = effect { [left] } else { [] } }
  }
}

struct TimedWritesTests {
  private let tenSeconds = Stamp.timed(1, 5, seconds: 10, then: 9)

  @Test func `a timed write ends on the microsecond`() {
    var fixture = NodeFixture.settled(peers: 1)
    #expect(fixture.write(.setTimed(5, for: .seconds(10), then: 9)).results == [.done(tenSeconds)])
    #expect(fixture.advance(by: .seconds(10) - .microseconds(1)).published.isEmpty)
    #expect(fixture.status.timeLeft == .microseconds(1))
    let effects = fixture.advance(by: .microseconds(1))
    #expect(effects.published == [Stamp(generation: 2, value: 9)])
    #expect(effects.reports.contains(.timerEnded(tenSeconds)))
    #expect(fixture.status.timeLeft == nil)
  }

  @Test func `the value from before follows however often the write is repeated`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.set(3))
    for _ in 0..<3 {
      fixture.write(.setTimed(5, for: .seconds(2), then: nil))
      #expect(fixture.advance(by: .seconds(1.5)).published.isEmpty)
    }
    #expect(fixture.advance(by: .seconds(0.5)).published == [Stamp(generation: 7, value: 3)])
  }

  @Test func `a write on top is greater than the end that a cut-off node makes`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.setTimed(5, for: .seconds(10), then: 9))
    fixture.write(.set(-1))
    var effects = fixture.advance(by: .seconds(20))
    effects += fixture.hear(try #require(tenSeconds.end), secondsLeft: 0)
    #expect(effects.published.isEmpty)
    #expect(fixture.node.stamp == Stamp(generation: 3, value: -1))
    #expect(fixture.status.overwrittenWrites == 0)
  }

  @Test func `members shorten the count but never lengthen it`() {
    var fixture = NodeFixture.settled(peers: 1)
    for (told, counted) in [(8, 8), (9, 8), (4, 4)] {
      fixture.hear(tenSeconds, secondsLeft: told)
      #expect(fixture.status.timeLeft == .seconds(counted))
    }
    fixture.hear(.timed(1, 4, seconds: 10, then: 9), secondsLeft: 1)
    #expect(fixture.status.timeLeft == .seconds(4), "the time of a lesser stamp says nothing about ours")
  }

  @Test func `datagrams say the time that is left rounded up`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.hear(tenSeconds, secondsLeft: 8)
    fixture.advance(by: .microseconds(1_999))
    let acks = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 7).sent(.ack)
    #expect(acks.map(\.message.timeLeft) == [.milliseconds(7_999)])
  }

  @Test func `after a stall the end comes before the next write`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.setTimed(5, for: .seconds(10), then: 8))
    fixture.time += 60_000_000
    #expect(fixture.write(.setBit(0, to: true)).published.map(\.value) == [8, 9])
  }

  @Test func `a restart goes on with the time on the disk`() {
    var fixture = NodeFixture(restored: tenSeconds, timeLeft: .seconds(3))
    #expect(fixture.advance(by: .milliseconds(2_999)).published.isEmpty)
    #expect(fixture.advance(by: .milliseconds(1)).published.map(\.value) == [9])
  }

  @Test func `a process that has just started stores the time after 1, 2, 4 seconds and so on`() {
    var fixture = NodeFixture(restored: tenSeconds, timeLeft: .seconds(9)) { $0.hasDisk = true }
    let times = (1...17).flatMap { _ in fixture.advance(by: .milliseconds(500)) + fixture.handle(.stored) }.storedTimes
    #expect(times == [8, 7, 5, 1].map { .seconds($0) })
  }

  @Test func `the disk gets the time each minute and at a leave`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.advance(by: .seconds(60))
    #expect(fixture.write(.setTimed(5, for: .seconds(100), then: 0)).storedTimes == [.seconds(100)])
    fixture.advance(by: .milliseconds(100))
    _ = fixture.handle(.stored)
    #expect(
      fixture.advance(by: .seconds(60)).storedTimes == [.seconds(40)], "the count began when the disk had the write")
    _ = fixture.handle(.stored)
    fixture.advance(by: .seconds(5))
    #expect(fixture.handle(.leaveRequested).storedTimes == [.seconds(35)])
  }

  @Test func `a voter stores the time with its votes, although they have not changed`() {
    var voting = VoterFixture.seated()
    voting.advance(by: .seconds(60))
    voting.receive(.commit(VoterFixture.state(round: 6, stamp: .timed(4, 5, seconds: 100, then: 0))), from: 1)
    voting.advance(by: .seconds(30))
    let times = voting.advance(by: .seconds(31)).compactMap {
      if case .storeVotes(_, _, let left) = $0 { left } else { nil }
    }
    #expect(times == [.seconds(40)])
  }

  @Test func `an unverified peer learns nothing of a timed stamp`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.hear(tenSeconds, secondsLeft: 8)
    let effects = fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 7)
    let ack = try #require(effects.sent(.ack).first).message
    #expect(ack.withholdsStamp)
    #expect(!ack.sender.isAuthoritative)
  }

  @Test func `a member that withholds its stamp does not count towards the majority`() {
    var fixture = NodeFixture { $0.size = 3 }
    var peer = Peer(1)
    peer.stamp = .minimum
    peer.isAuthoritative = false
    fixture.join([peer], responding: false)
    // The fixture's own responses would adopt the node's stamp.
    for _ in 0..<40 {
      for ping in fixture.advance(by: .milliseconds(100)).sent(.ping) {
        fixture.receive(.ack, from: peer, nonce: ping.message.nonce)
      }
    }
    #expect(fixture.node.state.unreadyReason == .withoutMajority(met: 1, needed: 2))
  }

  @Test(arguments: [(0, true, 0b1011), (1, true, 0b1010), (1, false, 0b1000), (63, true, Int64.min + 0b1010)])
  func `one bit changes and the others stay`(bit: Int, isOn: Bool, expected: Int64) {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(.set(0b1010))
    #expect(fixture.write(.setBit(bit, to: isOn)).published == [Stamp(generation: 2, value: expected)])
  }

  @Test func `a change builds on the write that still waits for the disk`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.write(.set(0b100))
    fixture.write(.setBit(0, to: true))
    fixture.write(.setTimed(1, for: .seconds(10), then: nil))
    let timed = Stamp.timed(3, 1, seconds: 10, then: 0b101)
    #expect(fixture.write(.setBit(1, to: true)).results == [.timerRunning(timed)])
    for _ in 0..<2 { _ = fixture.handle(.stored) }
    #expect(fixture.node.stamp == timed)
  }

  @Test func `a bit is refused while a timer runs`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.hear(tenSeconds, secondsLeft: 8)
    #expect(fixture.write(.setBit(1, to: true)).results == [.timerRunning(tenSeconds)])
    #expect(fixture.node.stamp == tenSeconds)
  }
}
