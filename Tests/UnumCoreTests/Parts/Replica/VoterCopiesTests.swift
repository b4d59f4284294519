// When a voter counts as a copy of a write. A voter syncs its vote first, and the committed stamp in a later sync.

import Testing

@testable import UnumCore

struct VoterCopiesTests {
  private static let voters = ["a", "b", "c"]
  private static let write = Stamp(generation: 1, value: 7)

  /// Three voters and the follower f, just after all have learnt of the write. Only the votes for it are on the disks.
  private func cluster() -> Harness {
    var harness = Harness()
    harness.configure = {
      $0.voters = VoterSet(Self.voters)
      $0.size = 4
    }
    harness.startCluster(Self.voters + ["f"])
    harness.run(.seconds(5))
    harness.set("a", Self.write.value)
    harness.run(.milliseconds(20))
    #expect(harness.hosts.allSatisfy { $0.node.stamp == Self.write })
    #expect(harness.hosts.allSatisfy { $0.disk?.stamp != Self.write })
    return harness
  }

  private func copiesWanted(_ goal: CopyGoal, request: UInt64 = 1000) -> Event {
    .copiesWanted(Self.write, goal, within: .seconds(2), RequestID(request))
  }

  /// Runs the cluster until the first receipt.
  private func wait(for goal: CopyGoal, at name: String, in harness: inout Harness) throws -> Receipt {
    let logStart = harness.log.count
    harness.handle(name, copiesWanted(goal))
    _ = harness.run(atMost: .seconds(3)) { !$0.effects(since: logStart).receipts.isEmpty }
    return try #require(harness.effects(since: logStart).receipts.first)
  }

  @Test(arguments: [CopyGoal.all, .count(4)], ["a", "f"])
  func `an idle cluster soon confirms a write, and each voter restarts with it`(goal: CopyGoal, writer: String) throws {
    var harness = cluster()
    let receipt = try wait(for: goal, at: writer, in: &harness)
    #expect(receipt.outcome == .copied)
    #expect(receipt.onDisk == 3)
    #expect(receipt.waited < .milliseconds(8), "before the second round of pings")

    for name in Self.voters {
      harness.start(name)
      #expect(harness[name].stamp == Self.write)
    }
  }

  @Test(arguments: [CopyGoal.all, .count(4)], ["a", "c", "f"])
  func `a voter whose disk has only its vote is behind, even if it is the writer`(goal: CopyGoal, writer: String) throws
  {
    var harness = cluster()
    harness.hangDisk(of: "c")
    let receipt = try wait(for: goal, at: writer, in: &harness)

    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 3)
    #expect(receipt.behind == ["c"])
  }

  @Test(arguments: [false, true]) func `a majority waits for no further sync`(anotherWaitsForAll: Bool) throws {
    var harness = cluster()
    // Without the follower, a majority takes every voter, including the writer.
    harness.crash("f")
    if anotherWaitsForAll { harness.handle("b", copiesWanted(.all, request: 1001)) }
    let receipt = try wait(for: .majority, at: "b", in: &harness)

    #expect(receipt.outcome == .copied)
    #expect(receipt.waited < .milliseconds(10))
    #expect(!receipt.behind.contains("b"))
    #expect(receipt.onDisk >= 2, "the votes of a majority are on disks")
  }

  /// The next write would have to wait for such a sync.
  @Test(arguments: ["a", "b", "f"]) func `a wait for a majority makes no voter sync`(writer: String) throws {
    var harness = cluster()
    let logStart = harness.log.count

    _ = try wait(for: .majority, at: writer, in: &harness)
    harness.run(.milliseconds(20))

    #expect(harness.effects(since: logStart).storedVotes.isEmpty)
  }

  @Test func `a wait for all that is stuck makes no voter sync for a later write`() {
    var harness = cluster()
    harness.crash("f")
    harness.handle("a", copiesWanted(.all))
    harness.run(.milliseconds(20))
    let later = Stamp(generation: 2, value: 8)
    harness.set("a", later.value)
    _ = harness.run(atMost: .seconds(1)) { $0["a"].stamp == later }

    harness.handle("a", .copiesWanted(later, .majority, within: .seconds(2), RequestID(1001)))
    harness.run(.milliseconds(20))

    #expect(harness.hosts.allSatisfy { $0.disk?.stamp != later })
  }

  @Test func `a wait for all that is stuck does not slow a later wait for the voters' disks`() throws {
    var harness = cluster()
    harness.crash("f")
    harness.handle("a", copiesWanted(.all))
    harness.run(.milliseconds(20))
    let later = Stamp(generation: 2, value: 8)
    harness.set("a", later.value)
    _ = harness.run(atMost: .seconds(1)) { $0["a"].stamp == later }

    harness.handle("a", .copiesWanted(later, .count(3), within: .seconds(2), RequestID(1001)))
    let effects = harness.run(.milliseconds(20)).map(\.effect)

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `in a stream of writes the voters count, although their disks never catch up`() {
    var harness = cluster()
    harness.handle("a", copiesWanted(.all))
    let logStart = harness.log.count

    for value: Int64 in 1...40 {
      harness.set("b", 100 + value)
      harness.run(.milliseconds(1))
    }

    #expect(harness.effects(since: logStart).receiptOutcomes == [.copied])
  }

  @Test func `the status shows what a voter serves, whatever its disk has`() {
    var harness = cluster()
    harness.hangDisk(of: "c")
    harness.handle("a", .statusRequested)
    let effects = harness.run(.milliseconds(30)).map(\.effect)

    #expect(effects.contains(.publishStatus(round: 1)))
    #expect(harness["a"].replica.poller.reply(of: Harness.address("c"))?.stamp == Self.write)
  }

  @Test func `a voter's own copy counts at the end of the sync that has the stamp, not of an earlier one`() {
    var voter = VoterFixture.seated()
    voter.fixture.responding = []
    voter.fixture.syncsAtOnce = false
    let next = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 7))

    var effects = voter.receive(.accept(VoterFixture.ballot, next), from: 1)
    effects += voter.receive(.commit(next), from: 1)
    effects += voter.fixture.handle(.copiesWanted(next.stamp, .count(1), within: .seconds(2), RequestID(1)))
    // The vote's sync ends. The stamp's own sync begins at once.
    effects += voter.fixture.handle(.stored)
    #expect(effects.storedVotes.count == 2)
    #expect(effects.receipts.isEmpty)

    let synced = voter.fixture.handle(.stored)
    #expect(synced.receiptOutcomes == [.copied])
  }
}
