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

@Suite struct TimedWritesTests {
  private let tenSeconds = Stamp.timed(1, 5, seconds: 10, then: 9)

  @Test func aTimedWriteEndsOnTheMicrosecond() {
    var fixture = NodeFixture.settled(1)
    #expect(fixture.write(.setTimed(5, for: .seconds(10), then: 9)).answers == [.accepted(tenSeconds)])
    #expect(fixture.pass(.seconds(10) - .microseconds(1)).published.isEmpty)
    #expect(fixture.status.timeLeft == .microseconds(1))
    let effects = fixture.pass(.microseconds(1))
    #expect(effects.published == [Stamp(generation: 2, value: 9)])
    #expect(effects.reports == [.timerEnded(tenSeconds)])
    #expect(fixture.status.timeLeft == nil)
  }

  @Test func theValueFromBeforeFollowsHoweverOftenTheWriteIsRepeated() {
    var fixture = NodeFixture.settled(1)
    fixture.write(.set(3))
    for _ in 0..<3 {
      fixture.write(.setTimed(5, for: .seconds(2), then: nil))
      #expect(fixture.pass(.seconds(1.5)).published.isEmpty)
    }
    #expect(fixture.pass(.seconds(0.5)).published.map(\.value) == [3])
  }

  @Test func aWriteOnTopIsGreaterThanTheEndThatACutOffNodeMakes() throws {
    var fixture = NodeFixture.settled(1)
    fixture.write(.setTimed(5, for: .seconds(10), then: 9))
    fixture.write(.set(-1))
    var effects = fixture.pass(.seconds(20))
    effects += fixture.hear(try #require(tenSeconds.end), secondsLeft: 0)
    #expect(effects.published.isEmpty)
    #expect(fixture.node.stamp == Stamp(generation: 3, value: -1))
    #expect(fixture.status.overwrittenWrites == 0)
  }

  @Test func membersShortenTheCountButNeverLengthenIt() {
    var fixture = NodeFixture.settled(1)
    for (told, counted) in [(8, 8), (9, 8), (4, 4)] {
      fixture.hear(tenSeconds, secondsLeft: told)
      #expect(fixture.status.timeLeft == .seconds(counted))
    }
    fixture.hear(.timed(1, 4, seconds: 10, then: 9), secondsLeft: 1)
    #expect(fixture.status.timeLeft == .seconds(4), "the time of a lesser stamp says nothing about ours")
  }

  @Test func datagramsSayTheTimeThatIsLeftRoundedUp() {
    var fixture = NodeFixture.settled(1)
    fixture.hear(tenSeconds, secondsLeft: 8)
    fixture.pass(.microseconds(1_999))
    let acks = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 7).sent(.ack)
    #expect(acks.map(\.message.timeLeft) == [.milliseconds(7_999)])
  }

  @Test func afterAStallTheEndComesBeforeTheNextWrite() {
    var fixture = NodeFixture.settled(1)
    fixture.write(.setTimed(5, for: .seconds(10), then: 8))
    fixture.time += 60_000_000
    #expect(fixture.write(.setBit(0, to: true)).published.map(\.value) == [8, 9])
  }

  @Test func aRestartGoesOnWithTheTimeOnTheDisk() {
    var fixture = NodeFixture(restored: tenSeconds, timeLeft: .seconds(3))
    #expect(fixture.pass(.milliseconds(2_999)).published.isEmpty)
    #expect(fixture.pass(.milliseconds(1)).published.map(\.value) == [9])
  }

  @Test func theDiskGetsTheTimeEachMinuteAndAtALeave() {
    var fixture = NodeFixture.settled(1) { $0.hasDisk = true }
    #expect(fixture.write(.setTimed(5, for: .seconds(100), then: 0)).storedTimes == [.seconds(100)])
    fixture.pass(.milliseconds(100))
    _ = fixture.handle(.stored)
    #expect(fixture.pass(.seconds(60)).storedTimes == [.seconds(40)], "the count began when the disk had the write")
    _ = fixture.handle(.stored)
    fixture.pass(.seconds(5))
    #expect(fixture.handle(.leaveRequested).storedTimes == [.seconds(35)])
  }

  @Test func anUnverifiedPeerLearnsNothingOfATimedStamp() throws {
    var fixture = NodeFixture.settled(1)
    fixture.hear(tenSeconds, secondsLeft: 8)
    let effects = fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 7)
    let ack = try #require(effects.sent(.ack).first).message
    #expect(ack.withholdsStamp)
    #expect(!ack.sender.isAuthoritative)
  }

  @Test func aMemberThatWithholdsItsStampDoesNotCountTowardsTheMajority() {
    var fixture = NodeFixture { $0.size = 3 }
    var peer = Peer(1)
    peer.stamp = .least
    peer.isAuthoritative = false
    fixture.join([peer])
    fixture.pass(.seconds(10))
    #expect(fixture.node.readinessState == .withoutMajority(met: 1, needed: 2))
  }

  @Test(arguments: [(0, true, 0b1011), (1, true, 0b1010), (1, false, 0b1000), (63, true, Int64.min + 0b1010)])
  func oneBitChangesAndTheOthersStay(bit: Int, isOn: Bool, expected: Int64) {
    var fixture = NodeFixture.settled(1)
    fixture.write(.set(0b1010))
    #expect(fixture.write(.setBit(bit, to: isOn)).published == [Stamp(generation: 2, value: expected)])
  }

  @Test func aBitIsRefusedWhileATimerRuns() {
    var fixture = NodeFixture.settled(1)
    fixture.hear(tenSeconds, secondsLeft: 8)
    #expect(fixture.write(.setBit(1, to: true)).answers == [.timerRunning(tenSeconds)])
    #expect(fixture.node.stamp == tenSeconds)
  }
}
