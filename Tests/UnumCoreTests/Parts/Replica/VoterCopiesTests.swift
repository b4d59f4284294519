// When a voter counts as a copy of a write. A voter syncs its vote first, and the committed stamp in a later sync.

import Testing

@testable import UnumCore

struct VoterCopiesTests {
  private static let voters = ["a", "b", "c"]
  private static let write = Stamp(generation: 1, value: 7)
  private static let later = Stamp(generation: 2, value: 8)

  /// Three voters and the follower f.
  private func cluster() -> Harness {
    var harness = Harness()
    harness.configure = {
      $0.voters = VoterSet(Self.voters)
      $0.size = 4
    }
    harness.startCluster(Self.voters + ["f"])
    harness.run(.seconds(5))
    return harness
  }

  /// Requests the write that gets this stamp, and runs the cluster until the writer has accepted it.
  private func write(_ stamp: Stamp = write, waitFor goal: CopyGoal, at name: String, in harness: inout Harness) {
    harness.handle(name, .writeRequested(Write(.set(stamp.value), waitFor: goal), RequestID(1000 + stamp.generation)))
    #expect(harness.run(atMost: .seconds(1)) { $0[name].stamp == stamp })
  }

  /// Runs the cluster until the write has its receipt.
  private func receipt(of stamp: Stamp = write, in harness: inout Harness) throws -> Receipt {
    func find(in harness: Harness) -> Receipt? { harness.effects(since: 0).receipts.first { $0.stamp == stamp } }
    for _ in 0..<300 where find(in: harness) == nil { harness.run(.milliseconds(10)) }
    return try #require(find(in: harness))
  }

  @Test(arguments: [CopyGoal.all, .count(4)], ["a", "f"])
  func `an idle cluster soon confirms a write, and each voter restarts with it`(goal: CopyGoal, writer: String) throws {
    var harness = cluster()
    write(waitFor: goal, at: writer, in: &harness)

    // The second round of pings would come after 8 ms.
    harness.run(.milliseconds(7))
    let receipt = try #require(harness.effects(since: 0).receipts.first)
    #expect(receipt.outcome == .copied)
    #expect(receipt.onDisk == 3)

    for name in Self.voters {
      harness.start(name)
      #expect(harness[name].stamp == Self.write)
    }
  }

  @Test(arguments: [CopyGoal.all, .count(4)], ["a", "c", "f"])
  func `a voter whose disk lacks the stamp is behind, even if it is the writer`(goal: CopyGoal, writer: String) throws {
    var harness = cluster()
    harness.hangDisk(of: "c")

    write(waitFor: goal, at: writer, in: &harness)

    let receipt = try receipt(in: &harness)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 3)
    #expect(receipt.behind == ["c"])
  }

  @Test(arguments: [false, true]) func `a majority waits for no further sync`(anotherWaitsForAll: Bool) throws {
    var harness = cluster()
    // Without the follower, a majority takes every voter, including the writer.
    harness.crash("f")
    if anotherWaitsForAll { write(waitFor: .all, at: "b", in: &harness) }
    let stamp = anotherWaitsForAll ? Self.later : Self.write

    write(stamp, waitFor: .majority, at: "b", in: &harness)

    let receipt = try receipt(of: stamp, in: &harness)
    #expect(receipt.outcome == .copied)
    #expect(receipt.waited < .milliseconds(10))
    #expect(!receipt.behind.contains("b"))
    #expect(receipt.onDisk >= 2, "the votes of a majority are on disks")
  }

  /// The next write would have to wait for such a sync.
  @Test(arguments: ["a", "b", "f"]) func `a wait for a majority makes no voter sync`(writer: String) {
    var harness = cluster()

    write(waitFor: .majority, at: writer, in: &harness)
    harness.run(.milliseconds(20))

    #expect(harness.effects(since: 0).receiptOutcomes == [.copied])
    #expect(harness.hosts.allSatisfy { $0.disk?.stamp != Self.write })
  }

  /// A cluster in which a client of a waits for all, in vain.
  private func stuck() -> Harness {
    var harness = cluster()
    harness.crash("f")
    write(waitFor: .all, at: "a", in: &harness)
    harness.run(.milliseconds(20))
    return harness
  }

  @Test func `a wait for all that is stuck makes no voter sync for a later write`() {
    var harness = stuck()

    write(Self.later, waitFor: .majority, at: "a", in: &harness)
    harness.run(.milliseconds(20))

    #expect(harness.hosts.allSatisfy { $0.disk?.stamp != Self.later })
  }

  @Test func `a wait for all that is stuck does not slow a later wait for the voters' disks`() {
    var harness = stuck()

    write(Self.later, waitFor: .count(3), at: "a", in: &harness)
    let effects = harness.run(.milliseconds(20)).map(\.effect)

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `in a stream of writes the voters count, although their disks never catch up`() {
    var harness = cluster()
    write(waitFor: .all, at: "a", in: &harness)

    for value: Int64 in 1...40 {
      harness.set("b", 100 + value)
      harness.run(.milliseconds(1))
    }

    #expect(harness.effects(since: 0).receiptOutcomes == [.copied])
  }

  @Test func `the status shows what a voter serves, whatever its disk has`() {
    var harness = cluster()
    harness.set("a", Self.write.value)
    harness.run(.milliseconds(20))
    harness.hangDisk(of: "c")
    harness.handle("a", .statusRequested)
    let effects = harness.run(.milliseconds(30)).map(\.effect)

    #expect(harness.disk(of: "c")?.stamp != Self.write)
    #expect(effects.contains(.publishStatus(round: 1)))
    #expect(harness["a"].replica.poller.reply(of: Harness.address("c"))?.stamp == Self.write)
  }

  @Test func `a voter's own copy counts at the end of the sync that has the stamp, not of an earlier one`() throws {
    var voter = VoterFixture.seated()
    voter.fixture.responding = []
    let submitted = voter.fixture.requestSet(7, waitFor: .count(1), within: .seconds(2))
    let next = try VoterFixture.state().next(applyingBatchIn: submitted)
    voter.fixture.syncsAtOnce = false

    var effects = voter.receive(.accept(VoterFixture.ballot, next), from: 1)
    effects += voter.receive(.commit(next), from: 1)
    // The vote's sync ends. The stamp's own sync begins at once.
    effects += voter.fixture.handle(.stored)
    #expect(effects.storedVotes.count == 2)
    #expect(effects.receipts.isEmpty)

    let synced = voter.fixture.handle(.stored)
    #expect(synced.receiptOutcomes == [.copied])
  }
}
