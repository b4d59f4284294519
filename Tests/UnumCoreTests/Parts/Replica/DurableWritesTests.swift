// A node with a disk: what it shows, returns and sends before and after the disk has a write.
//
// The event `.stored` ends the current sync, and `.notified` brings a stamp from elsewhere. Stamps are ordered by
// generation, then by value, and the greater one wins.

import Testing

@testable import UnumCore

/// The generation of the first write of a node that has just settled.
private let first = NodeFixture.wall + 2_000_000

struct DurableWritesTests {
  private func nodeWithDisk() -> NodeFixture { NodeFixture.settled(peers: 2) { $0.hasDisk = true } }

  @Test func `a write is not visible before the disk has it`() {
    var fixture = nodeWithDisk()

    let afterRequest = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(afterRequest.stampsToStore == [Stamp(generation: first, value: 5)])
    #expect(afterRequest.results.isEmpty)
    #expect(afterRequest.published.isEmpty)
    #expect(afterRequest.sent.isEmpty)

    let meanwhile = fixture.advance(by: .seconds(1))
    #expect(meanwhile.published.isEmpty)
    #expect(meanwhile.sent.allSatisfy { $0.message.stamp == .initial })
    #expect(fixture.node.stamp == .initial)

    let afterSync = fixture.handle(.stored)
    #expect(afterSync.published == [Stamp(generation: first, value: 5)])
    #expect(afterSync.results == [.done(Stamp(generation: first, value: 5))])

    let withNewStamp = afterSync.sent.filter { $0.message.stamp == Stamp(generation: first, value: 5) }
    #expect(withNewStamp.contains { $0.message.sender.durability == .stored })
  }

  @Test func `writes that come during a sync share the next one`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    for value: Int64 in 2...5 {
      let effects = fixture.handle(.setRequested(value, RequestID(UInt64(value))))
      #expect(effects.stampsToStore.isEmpty)
    }

    let firstSync = fixture.handle(.stored)
    #expect(firstSync.results == [.done(Stamp(generation: first, value: 1))])
    #expect(firstSync.stampsToStore == [Stamp(generation: first + 4, value: 5)])

    let secondSync = fixture.handle(.stored)
    #expect(secondSync.results == (2...5).map { .done(Stamp(generation: first + $0 - 1, value: Int64($0))) })
    #expect(secondSync.published == [Stamp(generation: first + 4, value: 5)])
    #expect(secondSync.stampsToStore.isEmpty)
    #expect(fixture.status.sets == 5)
  }

  @Test func `a stamp from another node is published at once, and stored soon`() {
    var fixture = nodeWithDisk()

    let afterNotify = fixture.handle(.notified(Stamp(generation: 3, value: 9), by: "other", RequestID(1)))
    #expect(afterNotify.published == [Stamp(generation: 3, value: 9)])
    #expect(afterNotify.results.count == 1)
    #expect(afterNotify.stampsToStore == [Stamp(generation: 3, value: 9)])
    #expect(afterNotify.sent.allSatisfy { $0.message.sender.durability == .storing })

    var effects = fixture.handle(.notified(Stamp(generation: 4, value: 9), by: "other", RequestID(2)))
    #expect(effects.stampsToStore.isEmpty, "one at a time")

    effects = fixture.handle(.stored)
    #expect(effects.stampsToStore == [Stamp(generation: 4, value: 9)])
  }

  @Test func `a write that loses while it waits is completed, and counted as overwritten`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(5, RequestID(1)))

    let winner = fixture.receiveGossip(Stamp(generation: first, value: 8), age: .known(.seconds(1)))
    #expect(winner.published == [Stamp(generation: first, value: 8)])
    #expect(fixture.status.overwrittenWrites == 0, "the disk may still refuse it")

    let afterSync = fixture.handle(.stored)
    #expect(
      afterSync.reports == [
        .writeOverwritten(Stamp(generation: first, value: 5), by: Stamp(generation: first, value: 8))
      ])
    #expect(fixture.status.overwrittenWrites == 1)
    #expect(afterSync.results == [.done(Stamp(generation: first, value: 5))])
    #expect(afterSync.published.isEmpty)
    #expect(afterSync.stampsToStore == [Stamp(generation: first, value: 8)])
    #expect(fixture.node.stamp == Stamp(generation: first, value: 8))
  }

  @Test func `the next write goes on top of a stamp that arrived meanwhile`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    _ = fixture.handle(.notified(Stamp(generation: first + 100, value: 9), by: "other", RequestID(2)))
    _ = fixture.handle(.setRequested(7, RequestID(3)))

    let effects = fixture.handle(.stored)
    #expect(effects.results == [.done(Stamp(generation: first, value: 5))])

    let afterSync = fixture.handle(.stored)
    #expect(afterSync.results == [.done(Stamp(generation: first + 101, value: 7))])
    #expect(afterSync.published == [Stamp(generation: first + 101, value: 7)])
  }

  @Test func `a write wins over a smaller one that came meanwhile`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(5, RequestID(1)))

    var effects = fixture.handle(.notified(Stamp(generation: first, value: 3), by: "other", RequestID(2)))
    #expect(effects.published == [Stamp(generation: first, value: 3)])

    effects = fixture.handle(.stored)
    #expect(effects.published == [Stamp(generation: first, value: 5)])
    #expect(fixture.status.overwrittenWrites == 0)
    #expect(fixture.status.unknownWrites == 0)
  }

  /// The other stamp beats our first write. Our second write is greater still, and wins if the disk stores it.
  @Test(arguments: [(syncResult: .stored, value: 2), (syncResult: .storeFailed("x"), value: 9)] as [(Event, Int64)])
  func `an earlier stamp overwrites an accepted write, whatever becomes of one that waits for the disk`(
    syncResult: Event, value: Int64
  ) {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    _ = fixture.handle(.stored)
    _ = fixture.handle(.setRequested(2, RequestID(2)))
    let earlier = Stamp(generation: first, value: 9)

    let effects = fixture.receiveGossip(earlier, age: .known(.seconds(1))) + fixture.handle(syncResult)

    #expect(effects.losses == [.writeOverwritten(Stamp(generation: first, value: 1), by: earlier)])
    #expect(fixture.node.stamp.value == value)
  }

  /// The counter must never fall, because Prometheus would take that for a reset.
  @Test func `a write is counted once the disk has it`() {
    var fixture = nodeWithDisk()

    _ = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(fixture.status.sets == 0)

    _ = fixture.handle(.stored)
    _ = fixture.handle(.setRequested(6, RequestID(2)))
    #expect(fixture.status.sets == 1)

    _ = fixture.handle(.storeFailed("x"))
    #expect(fixture.status.sets == 1)
  }

  @Test func `a failed disk is not used again, and everything except writes keeps working`() {
    var fixture = nodeWithDisk()
    for request: UInt64 in 1...3 { _ = fixture.handle(.setRequested(5, RequestID(request))) }

    let failed = fixture.handle(.storeFailed("Input/output error"))
    #expect(failed.results == Array(repeating: .notStored("Input/output error"), count: 3))
    #expect(failed.published.isEmpty)
    #expect(fixture.node.stamp == .initial)
    #expect(fixture.node.state.unreadyReason == .notStoring("Input/output error"))
    #expect(fixture.status.sets == 0)
    #expect(fixture.status.overwrittenWrites == 0)

    let effects = fixture.handle(.setRequested(6, RequestID(4)))
    #expect(effects.results == [.notReady(.notStoring("Input/output error"))])

    let afterNotify = fixture.handle(.notified(Stamp(generation: 3, value: 9), by: "other", RequestID(5)))
    #expect(afterNotify.published == [Stamp(generation: 3, value: 9)])
    #expect(afterNotify.stampsToStore.isEmpty)
    #expect(afterNotify.sent.contains { $0.message.stamp == Stamp(generation: 3, value: 9) })
  }

  @Test func `a retracted stamp on the disk is no copy of a later write`() {
    var fixture = nodeWithDisk()
    let century = UInt64(Duration.seconds(100 * 365 * 86_400).microseconds)
    fixture.wallAtStart += century
    fixture.receiveNotify(Stamp(generation: first + century, value: 1))
    _ = fixture.handle(.stored)

    fixture.wallAtStart -= century
    let afterRetraction = fixture.handle(.timePassed)
    fixture.receiveGossip(Stamp(generation: first, value: 0), age: .known(.zero), .stored)

    #expect(afterRetraction.stampsToStore == [.initial], "the stamp that the members hold")
    #expect(fixture.ack?.sender.durability == .storing)
  }

  @Test func `a disk that is always busy does not count as hanging`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    for request: UInt64 in 2...100 {
      let previous = fixture.stamp(5)
      fixture.advance(by: .milliseconds(500))
      _ = fixture.handle(.setRequested(5, RequestID(request)))
      // The sync that ends here is that of the previous write.
      let effects = fixture.handle(.stored)
      #expect(effects.results == [.done(previous)])
    }
  }

  @Test func `a disk that hangs counts as failed until it responds, and the write that it had stays refused`() {
    var fixture = nodeWithDisk()

    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var effects = fixture.advance(by: Settings().diskTimeout - .seconds(1))
    #expect(effects.results.isEmpty)

    effects = fixture.advance(by: .seconds(2))
    #expect(effects.results == [.notStored("no answer for 30 s")])
    #expect(fixture.node.health.state.diskFailure == "no answer for 30 s")

    let late = fixture.handle(.stored)
    #expect(late.published.isEmpty)
    #expect(late.results.isEmpty)
    #expect(fixture.node.health.state.diskFailure == nil)
    #expect(fixture.node.state == .ready(.synchronised))

    effects = fixture.handle(.setRequested(4, RequestID(2)))
    #expect(effects.stampsToStore.contains(fixture.stamp(4)))

    effects = fixture.handle(.stored)
    #expect(effects.results == [.done(fixture.stamp(4))])
  }

  @Test func `an error from a disk that has hung is final`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    fixture.advance(by: .seconds(31))

    _ = fixture.handle(.storeFailed("no room"))
    #expect(fixture.node.health.state.diskFailure == "no room")

    _ = fixture.handle(.stored)
    #expect(fixture.node.health.state.diskFailure == "no room")
    #expect(fixture.node.state.unreadyReason == .notStoring("no room"))
  }

  @Test func `the number of writes that wait for the disk is limited`() {
    var fixture = NodeFixture.settled(peers: 2) {
      $0.hasDisk = true
      $0.maximumWaitingWrites = 2
    }
    for request: UInt64 in 1...2 { _ = fixture.handle(.setRequested(5, RequestID(request))) }

    var effects = fixture.handle(.setRequested(5, RequestID(3)))
    #expect(effects.results == [.overloaded])

    effects = fixture.handle(.stored)
    #expect(effects.results == [.done(Stamp(generation: first, value: 5))])
  }

  @Test(arguments: [DurabilityState.inMemory, .storing, .stored])
  func `the sender's durability round-trips through a datagram`(durability: DurabilityState) throws {
    var message = Peer(1).message(.ack)
    message.sender.durability = durability
    if durability == .storing { message.sender.storedGeneration = 7 }

    #expect(try Wire.decode(Wire.encode(message, cluster: 1), cluster: 1) == message)
  }

  @Test func `a node keeps reporting the first failure of its disk`() {
    var fixture = nodeWithDisk()
    _ = fixture.handle(.storeFailed("no room"))

    _ = fixture.handle(.storeFailed("later"))

    #expect(fixture.node.health.state.diskFailure == "no room")
    #expect(fixture.node.state.unreadyReason == .notStoring("no room"))
  }
}
