// One write, one event, one result: a node gets the whole write, chooses the mode, waits for copies, and completes the
// request once. A write that waits for copies is *accepted* first, when it has been made.

import Testing

@testable import UnumCore

/// What a client hears of its request.
private enum Step: Equatable {
  case accepted(Stamp)
  case done(Stamp)
  case receipt(Stamp, Receipt.Outcome)
  case failed(RequestResult)
}

extension [Effect] {
  fileprivate func steps(of number: UInt64 = 1) -> [Step] {
    let request = RequestID(number)
    return compactMap {
      switch $0 {
      case .accepted(request, let stamp): .accepted(stamp)
      case .complete(request, .done(let stamp)): .done(stamp)
      case .complete(request, .copied(let receipt)): .receipt(receipt.stamp, receipt.outcome)
      case .complete(request, let result): .failed(result)
      default: nil
      }
    }
  }
}

struct WriteResultTests {
  // MARK: Without voters

  @Test(arguments: [false, true], [nil, CopyGoal.count(1), .majority, .all])
  func `a write completes once, and is accepted before that if it waits for copies`(hasDisk: Bool, goal: CopyGoal?) {
    var fixture = NodeFixture.settled(peers: 2) {
      $0.size = 3
      $0.hasDisk = hasDisk
    }
    let stamp = fixture.stamp(1)

    var effects = fixture.request(Write(.set(1), waitFor: goal))
    if hasDisk {
      #expect(effects.steps() == [])
      effects = fixture.handle(.stored)
    }
    effects += fixture.advance(by: .seconds(5))

    #expect(effects.steps() == (goal == nil ? [.done(stamp)] : [.accepted(stamp), .receipt(stamp, .copied)]))
  }

  @Test(arguments: [
    Write(.add(1)), Write(.setBit(0, to: true)), Write(.set(1), ifCurrent: .initial), Write(.add(1), waitFor: .all),
    Write(.setBit(0, to: true), isForced: true),
  ])
  func `an addition, a single bit and a condition need voters, even on a node that is starting`(write: Write) {
    for var fixture in [NodeFixture(), .settled(peers: 1)] {
      let effects = fixture.request(write)

      #expect(effects.steps() == [.failed(.noVoters)])
      #expect(fixture.advance(by: .seconds(5)).steps() == [])
      #expect(fixture.node.stamp == .initial)
    }
  }

  @Test func `a linearizable read needs voters`() {
    var fixture = NodeFixture.settled(peers: 1)

    #expect(fixture.handle(.readRequested(RequestID(1))).steps() == [.failed(.noVoters)])
  }

  @Test func `a wait for a majority needs a size, and nothing is written without one`() {
    var fixture = NodeFixture.settled(peers: 2)

    let effects = fixture.requestSet(1, waitFor: .majority, within: .seconds(1)) + fixture.advance(by: .seconds(5))

    #expect(effects.steps() == [.failed(.noSize)])
    #expect(fixture.node.stamp == .initial)
  }

  @Test(
    arguments: [(timeout: nil, milliseconds: 2000), (timeout: .milliseconds(300), milliseconds: 300)]
      as [(Duration?, Int)])
  func `the timeout starts when the write is accepted`(timeout: Duration?, milliseconds: Int) {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.request(Write(.set(1), waitFor: .count(3), timeout: timeout))
    fixture.advance(by: .seconds(5))

    _ = fixture.handle(.stored)
    let timeline = fixture.timeline(.seconds(5))

    #expect(timeline.times { $0.receiptOutcomes == [.tooFewCopies] } == [milliseconds])
  }

  @Test func `a write that the disk fails to store is not accepted, and later ones are refused unwritten`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }

    var effects = fixture.requestSet(1, waitFor: .all, within: .seconds(1))
    effects += fixture.handle(.storeFailed("no room"))
    effects += fixture.requestSet(0, waitFor: .all, within: .seconds(1), id: 2)
    effects += fixture.advance(by: .seconds(5))

    #expect(effects.steps(of: 1) == [.failed(.notStored("no room"))])
    #expect(effects.steps(of: 2) == [.failed(.notReady(.notStoring("no room")))])
    #expect(effects.stampsToStore.count == 1)
  }

  @Test func `a write that loses while it waits for the disk is accepted, and ends as overwritten`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    let stamp = fixture.stamp(1)

    var effects = fixture.requestSet(1, waitFor: .all, within: .seconds(1))
    effects += fixture.receiveGossip(fixture.stamp(0, in: .seconds(60)), age: .known(.seconds(5)))
    effects += fixture.handle(.stored)

    #expect(effects.steps() == [.accepted(stamp), .receipt(stamp, .overwritten)])
  }

  // MARK: The room for waits

  @Test(arguments: [false, true])
  func `a write that finds no room to wait is refused before it is written`(hasDisk: Bool) {
    var fixture = NodeFixture.settled(peers: 1) {
      $0.maximumCopyWaits = 1
      $0.hasDisk = hasDisk
    }

    var effects = fixture.requestSet(1, waitFor: .count(3), within: .seconds(1))
    effects += fixture.requestSet(0, waitFor: .count(3), within: .seconds(1), id: 2)
    if hasDisk { effects += fixture.handle(.stored) }

    #expect(effects.steps(of: 2) == [.failed(.overloaded)])
    #expect((effects.stampsToStore + effects.published).allSatisfy { $0.value == 1 })
    #expect(fixture.status.sets == 1)
  }

  @Test func `a write that waits for no copies needs no room`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.maximumCopyWaits = 1 }
    fixture.requestSet(1, waitFor: .count(3), within: .seconds(1))

    let effects = fixture.requestSet(0, id: 2)

    #expect(effects.steps(of: 2) == [.done(fixture.node.stamp)])
  }

  enum Ending: CaseIterable {
    case noVoters, noSize, aboveCeiling, notReady, tooManyWrites, diskHung, copied, timedOut, unwanted
  }

  /// A node with room for one wait, after a write with a wait has ended in this way. It takes writes again.
  private func node(after ending: Ending) -> (fixture: NodeFixture, effects: [Effect]) {
    var fixture = NodeFixture {
      $0.maximumCopyWaits = 1
      $0.maximumWaitingWrites = 1
      $0.hasDisk = [.tooManyWrites, .diskHung].contains(ending)
      if ending == .notReady { $0.size = 2 }
    }
    if ending != .notReady { fixture.join([Peer(1)]) }
    // This ends the sync of the node's identity.
    if fixture.node.settings.hasDisk { _ = fixture.handle(.stored) }
    fixture.advance(by: .seconds(2))
    var write = Write(.set(1), waitFor: .count(3), timeout: .seconds(1))
    switch ending {
    case .noVoters: write.change = .add(1)
    case .noSize: write.copies = .majority
    case .copied: write.copies = .all
    case .aboveCeiling:
      fixture.receiveGossip(Stamp(generation: fixture.node.context.ceiling.forMembers, value: 0), age: .unknown)
    case .tooManyWrites: fixture.requestSet(0, id: 9)
    case .notReady, .diskHung, .timedOut, .unwanted: break
    }

    var effects = fixture.request(write)
    if ending == .unwanted { effects += fixture.handle(.copiesUnwanted(RequestID(1))) }
    effects += fixture.advance(by: .seconds(31))
    if ending == .notReady { fixture.join([Peer(1)]) }
    if fixture.node.settings.hasDisk { effects += fixture.handle(.stored) + fixture.handle(.stored) }
    effects += fixture.advance(by: .seconds(2))
    return (fixture, effects)
  }

  @Test(arguments: Ending.allCases) func `a write gives its room back, however it ends`(ending: Ending) {
    var (fixture, effects) = node(after: ending)
    #expect(effects.count { if case .complete(RequestID(1), _) = $0 { true } else { false } } == 1)

    effects = fixture.requestSet(0, waitFor: .count(3), within: .seconds(1), id: 2)
    if fixture.node.settings.hasDisk { effects += fixture.handle(.stored) }

    #expect(effects.steps(of: 2) == [.accepted(fixture.node.stamp)])
  }

  @Test func `a client that is gone before its write is on disk still gets one result`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }

    var effects = fixture.requestSet(1, waitFor: .count(3), within: .seconds(1))
    effects += fixture.handle(.copiesUnwanted(RequestID(1)))
    effects += fixture.handle(.stored)
    effects += fixture.advance(by: .seconds(5))

    #expect(effects.receiptOutcomes == [.tooFewCopies])
    #expect(effects.results.count == 1)
  }

  // MARK: With voters

  /// Three voters and the follower f.
  private func cluster(size: Int?) -> Harness {
    var harness = Harness()
    harness.configure = {
      $0.voters = VoterSet(["a", "b", "c"])
      $0.size = size
    }
    harness.startCluster(["a", "b", "c", "f"])
    harness.run(.seconds(5))
    return harness
  }

  @Test(arguments: ["a", "b", "f"], [nil, CopyGoal.count(1), .majority, .all])
  func `voters count by one, and a write completes once`(writer: String, goal: CopyGoal?) {
    var harness = cluster(size: 4)
    let stamp = Stamp(generation: 1, value: 1)

    harness.handle(writer, .writeRequested(Write(.set(1), waitFor: goal), RequestID(1)))
    harness.run(.seconds(5))

    let expected: [Step] = goal == nil ? [.done(stamp)] : [.accepted(stamp), .receipt(stamp, .copied)]
    #expect(harness.effects(since: 0).steps() == expected)
  }

  @Test func `with voters and no size, a majority is the quorum that agreed`() throws {
    var voter = VoterFixture.seated()
    voter.fixture.responding = []
    let submitted = voter.fixture.requestSet(1, waitFor: .majority, within: .seconds(1))
    voter.advance(by: .milliseconds(3))
    let state = try VoterFixture.state().next(applyingBatchIn: submitted)

    let effects = voter.receive(.commit(state), from: 1)

    let quorum = Receipt(
      stamp: state.stamp, copies: 2, onDisk: 2, needed: 2, members: 3, behind: [], waited: .milliseconds(3))
    #expect(effects.results == [.copied(quorum)])
  }

  @Test func `with voters the timeout covers both the agreement and the copies`() throws {
    var voter = VoterFixture.seated()
    let submitted = voter.fixture.requestSet(1, waitFor: .count(9), within: .milliseconds(100))
    voter.advance(by: .milliseconds(30))
    let state = try VoterFixture.state().next(applyingBatchIn: submitted)

    let effects = voter.receive(.commit(state), from: 1)
    let timeline = voter.fixture.timeline(.seconds(1))

    #expect(effects.steps() == [.accepted(state.stamp)])
    #expect(timeline.times { $0.receiptOutcomes == [.tooFewCopies] } == [70])
  }

  @Test func `a write that the voters refuse is not accepted, and gives its room back`() throws {
    var voter = VoterFixture.seated { $0.maximumCopyWaits = 1 }
    let submitted = voter.fixture.request(Write(.set(1), ifCurrent: .initial, waitFor: .count(9)))

    var effects = voter.fixture.requestSet(0, waitFor: .all, within: .seconds(1), id: 2)
    #expect(effects.steps(of: 2) == [.failed(.overloaded)])

    let state = try VoterFixture.state().next(applyingBatchIn: submitted)
    effects = voter.receive(.commit(state), from: 1)
    #expect(effects.steps() == [.failed(.conditionFailed(VoterFixture.stamp))])

    effects = voter.fixture.requestSet(0, waitFor: .all, within: .seconds(1), id: 3)
    #expect(effects.steps(of: 3) == [])
    #expect(effects.batches.map(\.operations) == [[ConsensusOperation(.set(0))]])
  }

  @Test func `a write that the voters do not decide in time completes once`() {
    var voter = VoterFixture.seated()

    var effects = voter.fixture.requestSet(1, waitFor: .all, within: .milliseconds(100))
    effects += voter.advance(by: .seconds(5))

    #expect(effects.accepted == [])
    #expect(effects.results == [.unknown(.timeout)])
  }

  @Test func `a voter whose disk has failed refuses a write`() {
    var voter = VoterFixture.seated()
    _ = voter.fixture.handle(.storeFailed("no room"))

    let effects = voter.fixture.requestSet(1)

    #expect(effects.steps() == [.failed(.notReady(.notStoring("no room")))])
    #expect(effects.batches == [])
  }
}
