// A node with a disk: what it shows, returns and sends before and after the disk has a write.

import Testing

@testable import UnumCore

struct DurableWritesTests {
  private func fixture() -> NodeFixture { NodeFixture.settled(peers: 2) { $0.hasDisk = true } }
  private func stamp(_ generation: UInt64, _ value: Int64) -> Stamp { Stamp(generation: generation, value: value) }

  private func stored(_ effects: [Effect]) -> [Stamp] {
    effects.compactMap { if case .store(let stamp, _, _) = $0 { stamp } else { nil } }
  }

  @Test func `a write is not visible before the disk has it`() {
    var fixture = fixture()
    let asked = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(stored(asked) == [stamp(1, 5)])
    #expect(asked.results.isEmpty)
    #expect(asked.published.isEmpty)
    #expect(asked.sent.isEmpty)
    let meanwhile = fixture.advance(by: .seconds(1))
    #expect(meanwhile.published.isEmpty)
    #expect(meanwhile.sent.allSatisfy { $0.message.stamp == .initial })
    #expect(fixture.node.stamp == .initial)
    let done = fixture.handle(.stored)
    #expect(done.published == [stamp(1, 5)])
    #expect(done.results == [.done(stamp(1, 5))])
    #expect(done.sent.contains { $0.message.stamp == stamp(1, 5) && $0.message.sender.durability == .stored })
  }

  @Test func `writes that come during a sync share the next one`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    for value in 2...5 as ClosedRange<Int64> {
      #expect(stored(fixture.handle(.setRequested(value, RequestID(UInt64(value))))).isEmpty)
    }
    let first = fixture.handle(.stored)
    #expect(first.results == [.done(stamp(1, 1))])
    #expect(stored(first) == [stamp(5, 5)])
    let second = fixture.handle(.stored)
    #expect(second.results == (2...5).map { .done(stamp($0, Int64($0))) })
    #expect(second.published == [stamp(5, 5)])
    #expect(stored(second).isEmpty)
    #expect(fixture.status.sets == 5)
  }

  @Test func `a stamp from another node is published at once, and stored soon`() {
    var fixture = fixture()
    let brought = fixture.handle(.notified(stamp(3, 9), by: "it", RequestID(1)))
    #expect(brought.published == [stamp(3, 9)])
    #expect(brought.results.count == 1)
    #expect(stored(brought) == [stamp(3, 9)])
    #expect(brought.sent.allSatisfy { $0.message.sender.durability == .storing })
    #expect(stored(fixture.handle(.notified(stamp(4, 9), by: "it", RequestID(2)))).isEmpty, "one at a time")
    #expect(stored(fixture.handle(.stored)) == [stamp(4, 9)])
  }

  @Test func `a write that loses while it waits is completed, and counted as overwritten`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    let winner = fixture.handle(.notified(stamp(1, 8), Lineage.unknown.child(of: .initial), by: "it", RequestID(2)))
    #expect(winner.published == [stamp(1, 8)])
    #expect(fixture.status.overwrittenWrites == 0, "the disk may still refuse it")
    let done = fixture.handle(.stored)
    #expect(done.reports == [.writeOverwritten(stamp(1, 5), by: stamp(1, 8))])
    #expect(fixture.status.overwrittenWrites == 1)
    #expect(done.results == [.done(stamp(1, 5))])
    #expect(done.published.isEmpty)
    #expect(stored(done) == [stamp(1, 8)])
    #expect(fixture.node.stamp == stamp(1, 8))
  }

  @Test func `the next write goes on top of a stamp that arrived meanwhile`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    _ = fixture.handle(.notified(stamp(100, 9), by: "it", RequestID(2)))
    _ = fixture.handle(.setRequested(7, RequestID(3)))
    #expect(fixture.handle(.stored).results == [.done(stamp(1, 5))])
    let done = fixture.handle(.stored)
    #expect(done.results == [.done(stamp(101, 7))])
    #expect(done.published == [stamp(101, 7)])
  }

  @Test func `a write wins over a smaller one that came meanwhile`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(fixture.handle(.notified(stamp(1, 3), by: "it", RequestID(2))).published == [stamp(1, 3)])
    #expect(fixture.handle(.stored).published == [stamp(1, 5)])
    #expect(fixture.status.overwrittenWrites == 0)
    #expect(fixture.status.unknownWrites == 0)
  }

  /// A write that nobody sees yet is on top of the earlier ones, and keeps them unless it fails itself.
  @Test(arguments: [Event.stored, .storeFailed("x")])
  func `a stamp that arrived while a write waited for the disk overwrites only if the disk fails`(end: Event) {
    var fixture = fixture()
    for event in [.setRequested(1, RequestID(1)), .stored, .setRequested(2, RequestID(2))] as [Event] {
      _ = fixture.handle(event)
    }
    _ = fixture.handle(.notified(stamp(1, 9), by: "it", RequestID(3)))
    #expect(fixture.status.overwrittenWrites == 0)
    _ = fixture.handle(end)
    #expect((fixture.status.overwrittenWrites, fixture.node.stamp.value) == (end == .stored ? (0, 2) : (1, 9)))
  }

  /// Prometheus reads a counter that falls as one that was reset.
  @Test func `a write is counted once the disk has it`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(fixture.status.sets == 0)
    _ = fixture.handle(.stored)
    _ = fixture.handle(.setRequested(6, RequestID(2)))
    #expect(fixture.status.sets == 1)
    _ = fixture.handle(.storeFailed("x"))
    #expect(fixture.status.sets == 1)
  }

  @Test func `a failed disk is not used again, and everything except writes keeps working`() {
    var fixture = fixture()
    for request in 1...3 as ClosedRange<UInt64> { _ = fixture.handle(.setRequested(5, RequestID(request))) }
    let failed = fixture.handle(.storeFailed("Input/output error"))
    #expect(failed.results == Array(repeating: .notStored("Input/output error"), count: 3))
    #expect(failed.published.isEmpty)
    #expect(fixture.node.stamp == .initial)
    #expect(fixture.node.state.unreadyReason == .notStoring("Input/output error"))
    #expect(fixture.status.sets == 0)
    #expect(fixture.status.overwrittenWrites == 0)
    #expect(fixture.handle(.setRequested(6, RequestID(4))).results == [.notStored("Input/output error")])
    let brought = fixture.handle(.notified(stamp(3, 9), by: "it", RequestID(5)))
    #expect(brought.published == [stamp(3, 9)])
    #expect(stored(brought).isEmpty)
    #expect(brought.sent.contains { $0.message.stamp == stamp(3, 9) })
  }

  @Test func `a disk that is always busy does not count as hanging`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    for request in 2...100 as ClosedRange<UInt64> {
      fixture.advance(by: .milliseconds(500))
      _ = fixture.handle(.setRequested(5, RequestID(request)))
      #expect(fixture.handle(.stored).results == [.done(stamp(request - 1, 5))])
    }
  }

  @Test func `a disk that hangs counts as failed until it responds, and the write that it had stays refused`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    #expect(fixture.advance(by: Settings().diskTimeout - .seconds(1)).results.isEmpty)
    #expect(fixture.advance(by: .seconds(2)).results == [.notStored("no answer for 30 s")])
    #expect(fixture.node.health.state.diskFailure == "no answer for 30 s")
    let late = fixture.handle(.stored)
    #expect(late.published.isEmpty)
    #expect(late.results.isEmpty)
    #expect(fixture.node.health.state.diskFailure == nil)
    #expect(fixture.node.state == .ready(.synchronised))
    #expect(
      fixture.handle(.setRequested(4, RequestID(2))).contains {
        if case .store(stamp(1, 4), _, _) = $0 { true } else { false }
      })
    #expect(fixture.handle(.stored).results == [.done(stamp(1, 4))])
  }

  @Test func `an error after a long silence is final`() {
    var fixture = fixture()
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    fixture.advance(by: .seconds(31))
    _ = fixture.handle(.storeFailed("no room"))
    #expect(fixture.node.health.state.diskFailure == "no room")
    _ = fixture.handle(.stored)
    #expect(
      fixture.node.health.state.diskFailure == "no room"
        && fixture.node.state.unreadyReason == .notStoring("no room"))
  }

  @Test func `the number of writes that wait for the disk is limited`() {
    var fixture = NodeFixture.settled(peers: 2) { ($0.hasDisk, $0.maximumWaitingWrites) = (true, 2) }
    for request in 1...2 as ClosedRange<UInt64> { _ = fixture.handle(.setRequested(5, RequestID(request))) }
    #expect(fixture.handle(.setRequested(5, RequestID(3))).results == [.overloaded])
    #expect(fixture.handle(.stored).results == [.done(stamp(1, 5))])
  }

  @Test(arguments: [DurabilityState.inMemory, .storing, .stored])
  func `every datagram says how its sender keeps the stamp`(durability: DurabilityState) throws {
    var message = Peer(1).message(.ack)
    message.sender.durability = durability
    if durability == .storing { message.sender.stored = .init(generation: 7, hash: 8) }
    #expect(try Wire.decode(Wire.encode(message, cluster: 1), cluster: 1) == message)
  }

  @Test func `the first failure of a disk is the one that people are told`() {
    var fixture = fixture()
    _ = fixture.handle(.storeFailed("no room"))
    _ = fixture.handle(.storeFailed("later"))
    #expect(
      fixture.node.health.state.diskFailure == "no room"
        && fixture.node.state.unreadyReason == .notStoring("no room"))
  }
}
