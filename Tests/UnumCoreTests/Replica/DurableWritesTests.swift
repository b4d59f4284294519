// A node with a disk: what it shows, answers and sends before and after the disk has a write.

import Testing

@testable import UnumCore

@Suite struct DurableWritesTests {
  private func stage() -> Stage { Stage.settled(2) { $0.hasDisk = true } }
  private func stamp(_ generation: UInt64, _ value: Int64) -> Stamp { Stamp(generation: generation, value: value) }

  private func stored(_ effects: [Effect]) -> [Stamp] {
    effects.compactMap { if case .store(let stamp, _) = $0 { stamp } else { nil } }
  }

  @Test func `a write is not visible before the disk has it`() {
    var stage = stage()
    let asked = stage.handle(.setRequested(5, RequestID(1)))
    #expect(stored(asked) == [stamp(1, 5)])
    #expect(asked.answers.isEmpty && asked.published.isEmpty && asked.sent.isEmpty)
    let meanwhile = stage.pass(.seconds(1))
    #expect(meanwhile.published.isEmpty && meanwhile.sent.allSatisfy { $0.message.stamp == .initial })
    #expect(stage.node.stamp == .initial)
    let done = stage.handle(.stored)
    #expect(done.published == [stamp(1, 5)] && done.answers == [.accepted(stamp(1, 5))])
    #expect(done.sent.contains { $0.message.stamp == stamp(1, 5) && $0.message.sender.durability == .stored })
  }

  @Test func `writes that come during a sync share the next one`() {
    var stage = stage()
    _ = stage.handle(.setRequested(1, RequestID(1)))
    for value in 2...5 as ClosedRange<Int64> {
      #expect(stored(stage.handle(.setRequested(value, RequestID(UInt64(value))))).isEmpty)
    }
    let first = stage.handle(.stored)
    #expect(first.answers == [.accepted(stamp(1, 1))] && stored(first) == [stamp(5, 5)])
    let second = stage.handle(.stored)
    #expect(second.answers == (2...5).map { .accepted(stamp($0, Int64($0))) })
    #expect(second.published == [stamp(5, 5)] && stored(second).isEmpty)
    #expect(stage.status.sets == 5)
  }

  @Test func `a stamp from another node is published at once, and stored soon`() {
    var stage = stage()
    let brought = stage.handle(.notified(stamp(3, 9), by: "it", RequestID(1)))
    #expect(brought.published == [stamp(3, 9)] && brought.answers.count == 1 && stored(brought) == [stamp(3, 9)])
    #expect(brought.sent.allSatisfy { $0.message.sender.durability == .storing })
    #expect(stored(stage.handle(.notified(stamp(4, 9), by: "it", RequestID(2)))).isEmpty, "one at a time")
    #expect(stored(stage.handle(.stored)) == [stamp(4, 9)])
  }

  @Test func `a write that loses while it waits is answered, and counted as overwritten`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    let winner = stage.handle(.notified(stamp(1, 8), Lineage.unknown.child(of: .initial), by: "it", RequestID(2)))
    #expect(winner.published == [stamp(1, 8)])
    #expect(stage.status.overwrittenWrites == 0, "the disk may still refuse it")
    let done = stage.handle(.stored)
    #expect(done.reports == [.writeOverwritten(stamp(1, 5), by: stamp(1, 8))] && stage.status.overwrittenWrites == 1)
    #expect(done.answers == [.accepted(stamp(1, 5))] && done.published.isEmpty && stored(done) == [stamp(1, 8)])
    #expect(stage.node.stamp == stamp(1, 8))
  }

  @Test func `the next write goes on top of a stamp that arrived meanwhile`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    _ = stage.handle(.notified(stamp(100, 9), by: "it", RequestID(2)))
    _ = stage.handle(.setRequested(7, RequestID(3)))
    #expect(stage.handle(.stored).answers == [.accepted(stamp(1, 5))])
    let done = stage.handle(.stored)
    #expect(done.answers == [.accepted(stamp(101, 7))] && done.published == [stamp(101, 7)])
  }

  @Test func `a write wins over a smaller one that came meanwhile`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    #expect(stage.handle(.notified(stamp(1, 3), by: "it", RequestID(2))).published == [stamp(1, 3)])
    #expect(stage.handle(.stored).published == [stamp(1, 5)])
    #expect(stage.status.overwrittenWrites == 0 && stage.status.unknownWrites == 0)
  }

  /// A write that nobody sees yet is on top of the earlier ones, and keeps them unless it fails itself.
  @Test(arguments: [Event.stored, .storeFailed("x")])
  func `a stamp that arrived while a write waited for the disk overwrites only if the disk fails`(end: Event) {
    var stage = stage()
    for event in [.setRequested(1, RequestID(1)), .stored, .setRequested(2, RequestID(2))] as [Event] {
      _ = stage.handle(event)
    }
    _ = stage.handle(.notified(stamp(1, 9), by: "it", RequestID(3)))
    #expect(stage.status.overwrittenWrites == 0)
    _ = stage.handle(end)
    #expect((stage.status.overwrittenWrites, stage.node.stamp.value) == (end == .stored ? (0, 2) : (1, 9)))
  }

  /// Prometheus reads a counter that falls as one that was reset.
  @Test func `a write is counted once the disk has it`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    #expect(stage.status.sets == 0)
    _ = stage.handle(.stored)
    _ = stage.handle(.setRequested(6, RequestID(2)))
    #expect(stage.status.sets == 1)
    _ = stage.handle(.storeFailed("x"))
    #expect(stage.status.sets == 1)
  }

  @Test func `a failed disk is not used again, and everything except writes keeps working`() {
    var stage = stage()
    for request in 1...3 as ClosedRange<UInt64> { _ = stage.handle(.setRequested(5, RequestID(request))) }
    let failed = stage.handle(.storeFailed("Input/output error"))
    #expect(failed.answers == Array(repeating: .notStored("Input/output error"), count: 3))
    #expect(failed.published.isEmpty && stage.node.stamp == .initial)
    #expect(stage.node.readinessState == .notStoring("Input/output error"))
    #expect(stage.status.sets == 0 && stage.status.overwrittenWrites == 0)
    #expect(stage.handle(.setRequested(6, RequestID(4))).answers == [.notStored("Input/output error")])
    let brought = stage.handle(.notified(stamp(3, 9), by: "it", RequestID(5)))
    #expect(brought.published == [stamp(3, 9)] && stored(brought).isEmpty)
    #expect(brought.sent.contains { $0.message.stamp == stamp(3, 9) })
  }

  @Test func `a disk that is always busy does not count as hanging`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    for request in 2...100 as ClosedRange<UInt64> {
      stage.pass(.milliseconds(500))
      _ = stage.handle(.setRequested(5, RequestID(request)))
      #expect(stage.handle(.stored).answers == [.accepted(stamp(request - 1, 5))])
    }
  }

  @Test func `a disk that hangs counts as failed until it answers, and the write that it had stays refused`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    #expect(stage.pass(PendingWrites.diskTimeout - .seconds(1)).answers.isEmpty)
    #expect(stage.pass(.seconds(2)).answers == [.notStored("no answer for 30 s")])
    let late = stage.handle(.stored)
    #expect(late.published.isEmpty && late.answers.isEmpty && late.reports.contains(.storeRecovered))
    #expect(stage.node.readinessState == .ready(.synchronised))
    #expect(
      stage.handle(.setRequested(4, RequestID(2))).contains {
        if case .store(stamp(1, 4), _) = $0 { true } else { false }
      })
    #expect(stage.handle(.stored).answers == [.accepted(stamp(1, 4))])
  }

  @Test func `an error after a long silence is final`() {
    var stage = stage()
    _ = stage.handle(.setRequested(5, RequestID(1)))
    stage.pass(.seconds(31))
    #expect(stage.handle(.storeFailed("no room")).reports.contains(.storeFailed("no room")))
    #expect(stage.handle(.stored).reports.isEmpty && stage.node.readinessState == .notStoring("no room"))
  }

  @Test func `the number of writes that wait for the disk is limited`() {
    var stage = Stage.settled(2) { ($0.hasDisk, $0.maximumWaitingWrites) = (true, 2) }
    for request in 1...2 as ClosedRange<UInt64> { _ = stage.handle(.setRequested(5, RequestID(request))) }
    #expect(stage.handle(.setRequested(5, RequestID(3))).answers == [.overloaded])
    #expect(stage.handle(.stored).answers == [.accepted(stamp(1, 5))])
  }

  @Test(arguments: [Durability.inMemory, .storing, .stored])
  func `every datagram says how its sender keeps the stamp`(durability: Durability) throws {
    var message = Peer(1).message(.ack)
    message.sender.durability = durability
    if durability == .storing { message.sender.storedGeneration = 7 }
    #expect(try Wire.decode(Wire.encode(message, cluster: 1), cluster: 1) == message)
  }

  @Test func `the first failure of a disk is the one that people are told`() {
    var stage = stage()
    _ = stage.handle(.storeFailed("no room"))
    #expect(stage.handle(.storeFailed("later")).reports.isEmpty && stage.node.readinessState == .notStoring("no room"))
  }
}
