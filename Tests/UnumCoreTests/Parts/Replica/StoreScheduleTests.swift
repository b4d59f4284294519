// When a node with a disk begins its next sync: for clients' writes, and for a stream of stamps from a member.

import Testing

@testable import UnumCore

struct StoreScheduleTests {
  private var fixture = NodeFixture.settled(peers: 2) { $0.hasDisk = true }
  private var lastRequest: UInt64 = 0

  /// Clients write at the same moment, as one batch. Returns how many syncs that begins.
  @discardableResult
  private mutating func write(count: Int) -> Int {
    var effects: [Effect] = []
    for _ in 0..<count {
      lastRequest += 1
      effects += fixture.node.handle(.setRequested(1, RequestID(lastRequest)), at: fixture.now, moreFollow: true)
    }
    return (effects + fixture.handle(.timePassed)).stampsToStore.count
  }

  @discardableResult
  private mutating func endSync(after time: Duration) -> [Effect] {
    fixture.advance(by: time)
    return fixture.handle(.stored)
  }

  /// Six clients are answered, and so many of them come back after `delay`. Their sync ends too.
  private mutating func endTwoSyncs(
    taking syncTime: Duration = .milliseconds(2), returning count: Int = 6, after delay: Duration = .zero
  ) {
    write(count: 6)
    endSync(after: syncTime)
    fixture.advance(by: delay)
    write(count: count)
    endSync(after: syncTime)
  }

  /// A member sends a stamp above ours. Returns the stamps whose sync that begins.
  @discardableResult
  private mutating func receiveStamp(
    timer: Stamp.Timer? = nil, asksForCopy: Bool = false, _ durability: DurabilityState = .stored
  ) -> [Stamp] {
    var peer = Peer(1)
    peer.stamp = Stamp(generation: fixture.node.stamp.generation + 1, value: 1, timer: timer)
    peer.timeLeft = timer?.duration
    var ping = peer.message(.ping(target: Peer(0).address), nonce: 1)
    ping.wantsStoredCopy = asksForCopy
    ping.sender.durability = durability
    return fixture.receive(message: ping).stampsToStore
  }

  private mutating func beginStream() {
    receiveStamp()
    endSync(after: .milliseconds(1))
  }

  // MARK: Clients' writes

  @Test mutating func `all writes of a batch share one sync`() {
    #expect(write(count: 5) == 1)

    let effects = endSync(after: .milliseconds(1))

    #expect(effects.results.count == 5)
    #expect(effects.stampsToStore.isEmpty)
  }

  @Test mutating func `a lone client in a loop never waits`() {
    for _ in 1...5 {
      #expect(write(count: 1) == 1)
      endSync(after: .milliseconds(2))
    }
  }

  @Test mutating func `a sync waits for quick clients, and begins with the last one's write`() {
    endTwoSyncs()

    #expect(write(count: 5) == 0)
    #expect(write(count: 1) == 1)
  }

  @Test(arguments: [(syncTime: 2, wait: 1), (syncTime: 4, wait: 2), (syncTime: 500, wait: 2)])
  mutating func `the wait for a client takes half a sync, and 2 ms at most`(syncTime: Int, wait: Int) {
    endTwoSyncs(taking: .milliseconds(syncTime))
    write(count: 5)

    #expect(fixture.advance(by: .milliseconds(wait) - .microseconds(1)).stampsToStore.isEmpty)
    #expect(fixture.advance(by: .microseconds(1)).stampsToStore.count == 1)
  }

  @Test(arguments: [
    (count: 4, microseconds: 1000, waits: true), (count: 3, microseconds: 0, waits: false),
    (count: 6, microseconds: 1001, waits: false),
  ])
  mutating func `a sync waits only if two thirds of the clients came back in time`(
    count: Int, microseconds: Int, waits: Bool
  ) {
    endTwoSyncs(returning: count, after: .microseconds(microseconds))

    #expect(write(count: 1) == (waits ? 0 : 1))
  }

  @Test mutating func `two groups of clients that take turns become one`() {
    write(count: 4)
    write(count: 4)
    endSync(after: .milliseconds(2))
    write(count: 4)
    #expect(endSync(after: .milliseconds(2)).stampsToStore.isEmpty)
    write(count: 4)

    #expect(endSync(after: .milliseconds(2)).results.count == 8)
  }

  // MARK: A member's stream

  @Test mutating func `the first stamp is stored at once, and a stream every 50 ms`() {
    var syncTimes: [Int] = []

    for millisecond in 0..<120 {
      let stamps = receiveStamp() + fixture.advance(by: .milliseconds(1)).stampsToStore
      guard !stamps.isEmpty else { continue }
      syncTimes.append(millisecond)
      _ = fixture.handle(.stored)
    }

    // A sync that is due at 50 ms begins at the end of the millisecond 49.
    #expect(syncTimes == [0, 49, 99])
    #expect(fixture.advance(by: .milliseconds(30)).stampsToStore == [fixture.node.stamp], "the stream's last stamp")
  }

  @Test mutating func `a stamp whose sync is put off is not reported as stored`() {
    beginStream()

    #expect(receiveStamp().isEmpty)

    let acks = fixture.receive(.ping(target: Peer(0).address), from: Peer(2)).sent(.ack)
    #expect(acks.map(\.message.sender.durability) == [.storing])
  }

  @Test mutating func `a stamp in a stream is stored at once if a member waits for the copy`() {
    beginStream()

    let stored = receiveStamp(asksForCopy: true)

    #expect(stored == [fixture.node.stamp])
  }

  @Test mutating func `a stamp in a stream is stored at once if our own client waits for copies`() {
    fixture.responding = []
    fixture.requestSet(5, waitFor: .all, within: .seconds(1))
    endSync(after: .milliseconds(1))

    let stored = receiveStamp()

    #expect(stored == [fixture.node.stamp])
  }

  @Test mutating func `a stamp in a stream is stored at once if it is timed`() {
    beginStream()

    let stored = receiveStamp(timer: Stamp.Timer(duration: .seconds(60), then: 0))

    #expect(stored == [fixture.node.stamp])
  }

  @Test mutating func `a stamp in a stream is stored at once if its sender has no disk`() {
    beginStream()

    let stored = receiveStamp(.inMemory)

    #expect(stored == [fixture.node.stamp])
  }

  @Test mutating func `a stream does not delay a client's write`() {
    beginStream()
    receiveStamp()

    #expect(write(count: 1) == 1)
  }
}
