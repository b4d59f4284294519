// A voter on behalf of its clients: what it tells them, by when, and how long it waits for a proposer.

import Testing

@testable import UnumCore

struct BatchSubmitterTests {
  private let state = VoterFixture.state()

  @Test func `operations that wait share the next batch, and each gets its own result`() throws {
    var voting = VoterFixture.seated()
    let asked = voting.request(.add(1))
    #expect(asked.messages.map(\.to) == [Peer(1).address])
    let first = state.next(applying: try #require(asked.batches.first))
    let waiting = [
      voting.request(.set(.max), if: first.stamp), voting.request(.add(1)), voting.request(.set(0), if: first.stamp),
      voting.fixture.handle(.setRequested(7, RequestID(9))),
    ]
    #expect(waiting.flatMap { $0 }.messages.isEmpty)
    let committed = voting.receive(.commit(first), from: 1)
    #expect(committed.results == [.done(first.stamp)])
    #expect(committed.batches.map(\.after) == [first.round])
    let (second, full) = (
      first.next(applying: try #require(committed.batches.first)), Stamp(generation: 5, value: .max)
    )
    #expect(
      voting.receive(.commit(second), from: 1).results == [
        .done(full), .overflow(full), .conditionFailed(full), .done(Stamp(generation: 6, value: 7)),
      ])
    let counts = try #require(voting.status?.outcomes)
    #expect(
      [counts.done, counts.overflow, counts.conditionFailed, counts.notApplied, counts.unknown] == [3, 1, 1, 0, 0])
  }

  @Test(
    arguments: [
      ([1], [1, 165, 34]), ([.min], [1, 30, 30, 30, 30, 30, 30, 19]), ([1000, .max], [1, 46, 46, 46, 46, 15]),
    ] as [([Int64], [Int])])
  func `a batch holds no more than fits a small datagram, and the rest follows`(values: [Int64], expected: [Int]) {
    var (voting, state) = (VoterFixture.seated(), state)
    var effects = (0..<200).flatMap { voting.request(.set(values[$0 % values.count])) }
    var sizes: [Int] = []
    while let batch = effects.batches.first {
      sizes.append(batch.operations.count)
      state = state.next(applying: batch)
      effects = voting.receive(.commit(state), from: 1)
    }
    #expect(sizes == expected)
    #expect(voting.fixture.node.stamp.generation == VoterFixture.stamp.generation + 200)
  }

  @Test func `a commit in which our seat has not moved decides nothing, nor does an old one`() throws {
    var voting = VoterFixture.seated()
    let batch = try #require(voting.request(.add(1)).batches.first)
    let effects =
      [7, 4].flatMap { voting.receive(.commit(VoterFixture.state(round: $0)), from: 1) }
      + voting.advance(by: .milliseconds(10))
    #expect(effects.results.isEmpty)
    #expect(effects.batches == [batch])
    #expect(voting.status?.round == 7)
  }

  @Test func `if another batch of ours has taken the round, the operations go into a new one`() throws {
    var voting = VoterFixture.seated()
    let batch = try #require(voting.request(.add(1)).batches.first)
    let effects = voting.receive(.commit(state.next(batch: batch.id &+ 2)), from: 1)
    let again = try #require(effects.batches.first)
    #expect(effects.results.isEmpty)
    #expect(again.operations == batch.operations)
    #expect(again.id != batch.id)
    #expect(again.after == 6)
  }

  @Test func `a batch whose receipt went with the seat is not tried again`() throws {
    var voting = VoterFixture.seated()
    let applied = state.next(applying: try #require(voting.request(.add(1)).batches.first))
    let reconfigured = applied.next(holder: Seat.vacant, batch: 0).next(batch: 0)
    let effects = voting.receive(.commit(reconfigured), from: 1)
    #expect(effects.results == [.unknown(.noSeat)])
    #expect((effects + voting.advance(by: .milliseconds(100))).batches.isEmpty)
  }

  // MARK: Deadlines

  @Test func `at the deadline a write that was sent is unknown, and one that was not is not applied`() {
    var voting = VoterFixture.seated()
    voting.request(.add(1))
    voting.request(.add(2))
    #expect(voting.advance(by: .milliseconds(1999)).results.isEmpty)
    let effects = voting.advance(by: .milliseconds(1)) + voting.advance(by: .seconds(1))
    #expect(effects.results == [.unknown(.timeout), .notApplied(.timeout)])
    #expect(effects.batches.allSatisfy { !$0.operations.contains(ConsensusOperation(.add(2))) })
  }

  @Test func `each operation has its own deadline, in flight or not`() throws {
    var voting = VoterFixture.seated()
    let first = state.next(applying: try #require(voting.requestNoOpRound().batches.first))
    voting.request(.add(1), within: .seconds(30))
    voting.request(.add(10), within: .milliseconds(15))
    voting.request(.add(100), within: .milliseconds(5))
    #expect(voting.advance(by: .milliseconds(5)).results == [.notApplied(.timeout)])
    let second = first.next(applying: try #require(voting.receive(.commit(first), from: 1).batches.first))
    #expect(voting.advance(by: .milliseconds(10)).results == [.unknown(.timeout)])
    #expect(voting.advance(by: .seconds(20)).results.isEmpty)
    #expect(voting.receive(.commit(second), from: 1).results == [.done(Stamp(generation: 4, value: 46))])
  }

  @Test func `no client waits longer than two minutes`() {
    var voting = VoterFixture.seated()
    voting.request(.add(1), within: .seconds(1000))
    #expect(voting.advance(by: .milliseconds(119_999)).results.isEmpty)
    #expect(voting.advance(by: .milliseconds(1)).results == [.unknown(.timeout)])
  }

  @Test func `a read that fails is never unknown`() {
    var voting = VoterFixture.seated()
    voting.request(.read)
    #expect(voting.advance(by: .seconds(2)).results == [.notApplied(.timeout)])
  }

  @Test func `a write that is applied after its deadline is not completed twice, and later ones count it`() throws {
    var voting = VoterFixture.seated()
    let first = state.next(applying: try #require(voting.requestNoOpRound().batches.first))
    voting.request(.add(1))
    voting.advance(by: .milliseconds(5))
    voting.request(.add(10))
    let second = first.next(applying: try #require(voting.receive(.commit(first), from: 1).batches.first))
    #expect(voting.advance(by: .milliseconds(1996)).results == [.unknown(.timeout)])
    #expect(voting.receive(.commit(second), from: 1).results == [.done(Stamp(generation: 5, value: 56))])
  }

  @Test func `a voter without a seat applies nothing, and says why`() {
    var voting = VoterFixture.seated()
    let vacated = voting.receive(.commit(state.next(holder: Seat.vacant, batch: 0)), from: 1)
    #expect(vacated.batches.map(\.after) == [0])
    let effects = voting.request(.add(1)) + voting.advance(by: .seconds(2))
    #expect(effects.results == [.notApplied(.noSeat)])
    #expect(effects.batches.allSatisfy { $0.after == 0 })
  }

  @Test func `just after the start, an operation waits for voters that the node has yet to meet`() {
    var fixture = NodeFixture(
      seed: 1, name: "p0", restored: VoterFixture.stamp, votes: VoterFixture.record(VoterFixture.disk(0))
    ) {
      $0.voters = VoterSet(["p0", "p1", "p2"])
    }
    #expect(fixture.handle(.operationRequested(ConsensusOperation(.add(1)), RequestID(1))).results.isEmpty)
    #expect(fixture.advance(by: .seconds(2)).results == [.notApplied(.noMajority)])
  }

  @Test func `without a majority an operation is refused at once`() {
    var voting = VoterFixture.seated()
    voting.leave(Peer(1), Peer(2))
    #expect(voting.request(.add(1)).results == [.notApplied(.noMajority)])
    #expect(voting.states == [.voting, .away, .away])
    #expect(voting.fixture.node.state == .ready(.alone), "local reads must not go with the majority")
  }

  @Test func `a voter refuses more operations than may wait, and any while it leaves`() {
    var voting = VoterFixture.seated { $0.maximumWaitingWrites = 2 }
    #expect((0..<3).flatMap { _ in voting.request(.add(1)) }.results == [.overloaded])
    _ = voting.fixture.handle(.leaveRequested)
    #expect(voting.request(.add(1)).results == [.notReady(.leaving)])
  }

  @Test func `a notify is never merged`() {
    var voting = VoterFixture.seated()
    let ahead = voting.fixture.handle(.notified(Stamp(generation: 4, value: 1), by: "", RequestID(1)))
    #expect(
      ahead.results == [.notAgreed(current: VoterFixture.stamp)] && voting.fixture.node.stamp == VoterFixture.stamp)
    #expect(
      voting.fixture.handle(.notified(VoterFixture.stamp, by: "", RequestID(2))).results == [
        .done(VoterFixture.stamp)
      ])
  }

  // MARK: The takeover timeout

  /// Otherwise a voter that started long before the others would be slow to replace a crashed proposer.
  @Test func `a long wait for a seat does not lengthen the timeout`() {
    var submitter = BatchSubmitter(seat: 0, identity: VoterFixture.disk(0))
    var generator = Generator(seed: 1)
    var output = ConsensusOutput()
    let start = Instant(microseconds: 0)
    let seatedAt = start + .seconds(10)
    submitter.beginBatch(at: start, using: &generator)
    submitter.learn(state, endsImpasse: false, at: seatedAt, into: &output)
    submitter.beginBatch(at: seatedAt, using: &generator)
    let takeover = submitter.takeoverTime(mayHaveProposer: true, networkTime: .zero, expectedRoundEnd: { $0 })
    #expect(takeover - seatedAt <= .milliseconds(30))
  }

  /// The milliseconds until the voter begins a ballot.
  private func patience(of voting: inout VoterFixture) throws -> Int64 {
    let start = voting.fixture.time
    _ = try voting.takeOver()
    return (voting.fixture.time - start) / 1000
  }

  @Test func `a voter waits 20 to 30 ms for a proposer, and not each for the same time`() throws {
    let waits = try (1...20 as ClosedRange<UInt64>).map { seed in
      var voting = VoterFixture.seated(seed: seed)
      voting.request(.add(1))
      return try patience(of: &voting)
    }
    #expect(waits.allSatisfy { 20 <= $0 && $0 <= 30 })
    #expect(Set(waits).count > 3)
  }

  @Test(arguments: [(1000, 3000...3001), (nil, 8000...8001)] as [(Int?, ClosedRange<Int64>)])
  func `a voter whose own disk is slow waits four syncs for the proposer, unless that disk hangs`(
    sync: Int?, rest: ClosedRange<Int64>
  ) throws {
    var voting = VoterFixture.seated()
    voting.fixture.syncsAtOnce = false
    try depose(&voting)
    voting.request(.add(1), within: .seconds(60))
    if let sync {
      #expect(voting.advance(by: .milliseconds(sync)).prepares.isEmpty)
      voting.fixture.syncsAtOnce = true
      #expect(voting.fixture.handle(.stored).prepares.isEmpty)
    }
    #expect(rest.contains(try patience(of: &voting)))
  }

  /// Another voter begins the next ballot.
  @discardableResult
  private func depose(_ voting: inout VoterFixture) throws -> Ballot {
    let ballot = Ballot(counter: try #require(voting.status?.ballot) + 1, seat: 1, random: 0)
    voting.receive(.prepare(ballot), from: 1)
    return ballot
  }

  @Test func `the timeout doubles with each ballot that decides nothing, far beyond a slow round`() throws {
    var voting = VoterFixture()
    for minimumWait: Int64 in [20, 80, 320, 1280, 5120, 20_480] {
      #expect((minimumWait...minimumWait * 3 / 2).contains(try patience(of: &voting)))
      try depose(&voting)
    }
  }

  @Test(arguments: ["says so", "is gone", "is heard by nobody"])
  func `a long timeout is cut short when it is known that nobody proposes`(proposer: String) throws {
    var voting = VoterFixture()
    let ballot = try (0..<12).map { _ in try depose(&voting) }[11]
    var (first, second) = (VoterFixture.pollResponse(1), VoterFixture.pollResponse(2))
    (first.highestBallot, first.isProposing, second.responsiveSeats) = (ballot, false, SeatSet(bits: 0b101))
    voting.fixture.pollResponses[Peer(1).address] = nil
    // Another voter still hears it.
    #expect(voting.advance(by: .seconds(10)).prepares.isEmpty)
    let effects =
      switch proposer {
      case "says so": voting.respondToPolls(with: first, from: Peer(1))
      case "is gone": voting.leave(Peer(1))
      default: voting.respondToPolls(with: second, from: Peer(2))
      }
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter begins no ballot and serves no read before it has heard what the cluster holds`() {
    var fixture = NodeFixture(
      seed: 1, name: "p0", restored: VoterFixture.stamp, votes: VoterFixture.record(VoterFixture.disk(0))
    ) {
      $0.voters = VoterSet(["p0", "p1", "p2"])
    }
    var peer = Peer(1)
    peer.isAuthoritative = false
    fixture.pollResponses[peer.address] = VoterFixture.pollResponse(1, VoterFixture.state())
    fixture.join([peer])
    var effects = [ConsensusOperation(.read), ConsensusOperation(.add(1))].enumerated().flatMap {
      fixture.handle(.operationRequested($1, RequestID(UInt64($0))))
    }
    effects += fixture.advance(by: .milliseconds(1400))
    #expect(effects.prepares.isEmpty)
    #expect(effects.results.isEmpty)
    effects = fixture.advance(by: .milliseconds(110))
    #expect(effects.prepares.count == 1)
    #expect(effects.results == [.done(VoterFixture.stamp)])
  }

  @Test func `an impasse does not count as the time of a round`() throws {
    var voting = VoterFixture.seated()
    let later = VoterFixture.state(round: 15, stamp: Stamp(generation: 13, value: 55))
    voting.gossip(later.stamp)
    let ballot = try voting.takeOver()
    voting.promise(ballot, from: 1)
    voting.advance(by: .seconds(20))
    voting.accept(try #require(voting.promise(ballot, from: 2, later).proposals.first), in: ballot, from: 2)
    try depose(&voting)
    voting.request(.add(1))
    #expect(try patience(of: &voting) <= 30)
  }

  @Test func `the timeout is four times what the last batch took`() throws {
    var voting = VoterFixture.seated()
    let batch = try #require(voting.request(.add(1)).batches.first)
    voting.advance(by: .milliseconds(15))
    voting.receive(.commit(state.next(applying: batch)), from: 1)
    voting.request(.add(1))
    #expect((60...90).contains(try patience(of: &voting)))
  }

  @Test(
    arguments: [(1, 500, 60...90), (1, 15_500, 20...30), (10, 15_500, 60...90)] as [(Int, Int, ClosedRange<Int64>)])
  func `a slow batch counts for half a minute after the last one that took over half as long`(
    second: Int, pause: Int, wait: ClosedRange<Int64>
  ) throws {
    var (voting, last) = (VoterFixture.seated(), state)
    for (before, taken) in [(0, 15), (pause, second), (pause, 1)] {
      voting.advance(by: .milliseconds(before))
      last = last.next(applying: try #require(voting.request(.add(1)).batches.last))
      voting.advance(by: .milliseconds(taken))
      voting.receive(.commit(last), from: 1)
    }
    voting.request(.add(1))
    #expect(wait.contains(try patience(of: &voting)))
  }

  @Test func `a voter with nothing to do only polls`() {
    var voting = VoterFixture.seated()
    #expect(voting.advance(by: .seconds(5)).messages.isEmpty)
  }

  // MARK: Reports

  @Test func `a lost majority is a fault until a second voter responds again`() {
    var voting = VoterFixture.seated()
    voting.leave(Peer(1), Peer(2))
    voting.advance(by: .seconds(10))
    #expect(voting.fixture.node.health.consensus?.problem == .noMajority)
    #expect(voting.fixture.node.health.consensus?.voters.map(\.state) == [.voting, .away, .away])
    voting.fixture.join([Peer(21, named: "p1")])
    #expect(voting.fixture.node.health.consensus?.problem == .noMajority)
    voting.respondToPolls(with: VoterFixture.pollResponse(1), from: Peer(21, named: "p1"))
    #expect(voting.fixture.node.health.consensus?.problem == nil)
  }

  @Test func `two members with one voter's name are a fault until one is gone`() {
    var voting = VoterFixture.seated()
    voting.fixture.join([Peer(20, named: "p2")])
    #expect(voting.fixture.node.health.duplicateVoters == [Peer(2).address, Peer(20).address])
    _ = voting.leave(Peer(2))
    #expect(voting.fixture.node.health.duplicateVoters.isEmpty)
  }

  @Test func `a voter reports once that it has its seat`() {
    var voting = VoterFixture()
    #expect(
      [5, 6].flatMap { voting.receive(.commit(VoterFixture.state(round: $0)), from: 1) }.consensusReports == [.seated])
  }

  @Test func `an old stamp on a vote or a submit draws no gossip, because the commit brings the new one`() {
    var voting = VoterFixture.seated()
    var behind = Peer(2)
    behind.stamp = .initial
    let submit = ConsensusMessage.submit(identity: 102, Batch(id: 1, after: 1, operations: []))
    #expect(voting.receive(.vote(VoterFixture.record(102)), from: behind).sent(.gossip).isEmpty)
    #expect(voting.receive(submit, from: behind).sent(.gossip).isEmpty)
    #expect(voting.receive(.tokenWanted, from: behind).sent(.gossip).count == 1)
  }

  @Test func `a vote that asks for an introduction still gets it`() {
    var voting = VoterFixture.seated()
    let vote = Message.Body.consensus(.vote(VoterFixture.record(102)))
    #expect(voting.fixture.receive(vote, from: Peer(2), wantsIntroduction: true).sent(.gossip).count == 1)
  }
}
