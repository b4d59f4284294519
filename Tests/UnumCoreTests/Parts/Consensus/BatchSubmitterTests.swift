// How a voter submits its clients' operations: their results and deadlines, and when it takes over from the proposer.
//
// The node under test is the voter p0, and `from: 1` means from the voter p1. By default there are three voters, p1
// proposes, and round 5 has committed the value 45 in generation 3.
//
// A voter has one batch of operations in flight, and `Batch.after` is the last round that it knows to be committed.
// Each voter has a *seat* in the committed state, which names its disk and its last applied batch.

import Testing

@testable import UnumCore

struct BatchSubmitterTests {
  private let state = VoterFixture.state()

  /// One of three voters, which has just restarted and has met nobody yet.
  private func restartedVoter() -> NodeFixture {
    NodeFixture(name: "p0", restored: VoterFixture.stamp, votes: VoterFixture.record(VoterFixture.disk(0))) {
      $0.voters = VoterSet(["p0", "p1", "p2"])
    }
  }

  @Test func `operations that wait share the next batch, and each gets its own result`() throws {
    var voter = VoterFixture.seated()

    var effects = voter.request(.add(1))
    #expect(effects.messages.map(\.to) == [Peer(1).address])

    // Four operations arrive while the first batch is in flight.
    let first = try state.next(applyingBatchIn: effects)
    effects = voter.request(.set(.max), if: first.stamp)
    effects += voter.request(.add(1))
    effects += voter.request(.set(0), if: first.stamp)
    effects += voter.fixture.handle(.setRequested(7, RequestID(9)))
    #expect(effects.messages.isEmpty)

    effects = voter.receive(.commit(first), from: 1)
    #expect(effects.results == [.done(first.stamp)])
    #expect(effects.batches.map(\.after) == [first.round])

    let second = try first.next(applyingBatchIn: effects)
    effects = voter.receive(.commit(second), from: 1)
    let maximum = Stamp(generation: 5, value: .max)
    let last = Stamp(generation: 6, value: 7)
    #expect(effects.results == [.done(maximum), .overflow(maximum), .conditionFailed(maximum), .done(last)])

    let counts = try #require(voter.status?.outcomes)
    #expect(counts.done == 3)
    #expect(counts.overflow == 1)
    #expect(counts.conditionFailed == 1)
    #expect(counts.notApplied == 0)
    #expect(counts.unknown == 0)
  }

  /// The first of 200 writes is sent alone. A batch has 328 bytes, and a write takes 2 bytes for the value 1, 3 bytes
  /// for 1000, and 11 bytes for `.min` or `.max`.
  @Test(
    arguments: [
      (values: [1], batchSizes: [1, 164, 35]),
      (values: [.min], batchSizes: [1, 29, 29, 29, 29, 29, 29, 25]),
      (values: [1000, .max], batchSizes: [1, 46, 46, 46, 46, 15]),
    ] as [([Int64], [Int])])
  func `a batch holds no more than fits a small datagram, and the rest follows`(values: [Int64], batchSizes: [Int]) {
    var voter = VoterFixture.seated()
    var state = state
    var effects: [Effect] = []
    for index in 0..<200 { effects += voter.request(.set(values[index % values.count])) }

    var sizes: [Int] = []
    while let batch = effects.batches.first {
      sizes.append(batch.operations.count)
      state = state.next(applying: batch)
      effects = voter.receive(.commit(state), from: 1)
    }

    #expect(sizes == batchSizes)
    #expect(voter.fixture.node.stamp.generation == VoterFixture.stamp.generation + 200)
  }

  @Test func `a batch stays in flight after an old commit, or one that does not change its voter's seat`() throws {
    var voter = VoterFixture.seated()
    let batch = try #require(voter.request(.add(1)).batches.first)

    var effects = voter.receive(.commit(VoterFixture.state(round: 7)), from: 1)
    effects += voter.receive(.commit(VoterFixture.state(round: 4)), from: 1)
    // The batch is resent after 10 ms.
    effects += voter.advance(by: .milliseconds(10))

    #expect(effects.results.isEmpty)
    #expect(effects.batches == [batch])
    #expect(voter.status?.round == 7)
  }

  @Test func `if another batch of ours has taken the round, the operations go into a new one`() throws {
    var voter = VoterFixture.seated()
    let batch = try #require(voter.request(.add(1)).batches.first)
    let otherBatchID = batch.id &+ 2  // Batch IDs are odd.

    let effects = voter.receive(.commit(state.next(batch: otherBatchID)), from: 1)

    let again = try #require(effects.batches.first)
    #expect(effects.results.isEmpty)
    #expect(again.operations == batch.operations)
    #expect(again.id != batch.id)
    #expect(again.after == state.round + 1)
  }

  /// A seat records its last batch. Vacating the seat erases that record.
  @Test func `a batch is unknown, and is not retried, if its seat was vacated meanwhile`() throws {
    var voter = VoterFixture.seated()
    let submitted = voter.request(.add(1))
    let applied = try state.next(applyingBatchIn: submitted)
    let noBatch: UInt64 = 0
    let vacated = applied.next(holder: Seat.vacant, batch: noBatch)
    let seatedAgain = vacated.next(batch: noBatch)

    var effects = voter.receive(.commit(seatedAgain), from: 1)
    #expect(effects.results == [.unknown(.noSeat)])

    effects += voter.advance(by: .milliseconds(100))
    #expect(effects.batches.isEmpty)
  }

  // MARK: Deadlines

  @Test func `at the deadline a write that was sent is unknown, and one that was not is not applied`() {
    var voter = VoterFixture.seated()
    voter.request(.add(1))

    // This write waits behind the batch in flight. Both have the default deadline of two seconds.
    voter.request(.add(2))
    var effects = voter.advance(by: .milliseconds(1999))
    #expect(effects.results.isEmpty)

    effects = voter.advance(by: .milliseconds(1))
    effects += voter.advance(by: .seconds(1))
    #expect(effects.results == [.unknown(.timeout), .notApplied(.timeout)])
    #expect(effects.batches.allSatisfy { !$0.operations.contains(ConsensusOperation(.add(2))) })
  }

  @Test func `each operation has its own deadline, in flight or not`() throws {
    var voter = VoterFixture.seated()
    // A first batch is in flight, so the three additions must wait.
    let firstSubmit = voter.requestNoOpRound()
    let first = try state.next(applyingBatchIn: firstSubmit)
    voter.request(.add(1), within: .seconds(30))
    voter.request(.add(10), within: .milliseconds(15))

    voter.request(.add(100), within: .milliseconds(5))
    var effects = voter.advance(by: .milliseconds(5))
    #expect(effects.results == [.notApplied(.timeout)])

    // The two remaining additions go into the second batch. One of them then reaches its deadline of 15 ms.
    let secondSubmit = voter.receive(.commit(first), from: 1)
    let second = try first.next(applyingBatchIn: secondSubmit)
    effects = voter.advance(by: .milliseconds(10))
    #expect(effects.results == [.unknown(.timeout)])

    effects = voter.advance(by: .seconds(20))
    #expect(effects.results.isEmpty)

    // The addition of 1 came first in its batch, so its result does not include the 10.
    effects = voter.receive(.commit(second), from: 1)
    #expect(effects.results == [.done(Stamp(generation: 4, value: 46))])
  }

  @Test func `no client waits longer than two minutes`() {
    var voter = VoterFixture.seated()

    voter.request(.add(1), within: .seconds(1000))
    var effects = voter.advance(by: .milliseconds(119_999))
    #expect(effects.results.isEmpty)

    effects = voter.advance(by: .milliseconds(1))
    #expect(effects.results == [.unknown(.timeout)])
  }

  @Test func `a read that fails is never unknown`() {
    var voter = VoterFixture.seated()

    voter.request(.read)
    let effects = voter.advance(by: .seconds(2))

    #expect(effects.results == [.notApplied(.timeout)])
  }

  @Test func `a write that is applied after its deadline is not completed twice, and later ones count it`() throws {
    var voter = VoterFixture.seated()
    // A first batch is in flight, so the two additions share the second.
    let firstSubmit = voter.requestNoOpRound()
    let first = try state.next(applyingBatchIn: firstSubmit)
    voter.request(.add(1))
    voter.advance(by: .milliseconds(5))
    voter.request(.add(10))
    let secondSubmit = voter.receive(.commit(first), from: 1)
    let second = try first.next(applyingBatchIn: secondSubmit)

    // Only the earlier addition reaches its deadline of two seconds.
    var effects = voter.advance(by: .milliseconds(1996))
    #expect(effects.results == [.unknown(.timeout)])

    effects = voter.receive(.commit(second), from: 1)
    #expect(effects.results == [.done(Stamp(generation: 5, value: VoterFixture.stamp.value + 1 + 10))])
  }

  @Test func `a voter without a seat applies nothing, and says why`() {
    var voter = VoterFixture.seated()

    let vacated = voter.receive(.commit(state.next(holder: Seat.vacant, batch: 0)), from: 1)
    #expect(vacated.batches.map(\.after) == [0], "a batch after round 0 is a claim to a seat")

    var effects = voter.request(.add(1))
    effects += voter.advance(by: .seconds(2))
    #expect(effects.results == [.notApplied(.noSeat)])
    #expect(effects.batches.allSatisfy { $0.after == 0 })
  }

  @Test func `just after the start, an operation waits for voters that the node has yet to meet`() {
    var fixture = restartedVoter()

    var effects = fixture.handle(.writeRequested(Write(.add(1)), RequestID(1)))
    #expect(effects.results.isEmpty)

    effects = fixture.advance(by: .seconds(2))
    #expect(effects.results == [.notApplied(.noQuorum)])
  }

  @Test func `without a majority an operation is refused at once`() {
    var voter = VoterFixture.seated()
    voter.receiveGoodbye(from: Peer(1), Peer(2))

    let effects = voter.request(.add(1))

    #expect(effects.results == [.notApplied(.noQuorum)])
    #expect(voter.states == [.voting, .away, .away])
    #expect(voter.fixture.node.state == .ready(.cutOff), "local reads must work without a majority")
  }

  @Test func `a voter refuses more operations than may wait, and any while it leaves`() {
    var voter = VoterFixture.seated { $0.maximumWaitingWrites = 2 }

    var effects = (0..<3).flatMap { _ in voter.request(.add(1)) }
    #expect(effects.results == [.overloaded])

    _ = voter.fixture.handle(.leaveRequested)
    effects = voter.request(.add(1))
    #expect(effects.results == [.notReady(.leaving)])
  }

  /// A notify brings a stamp from outside the cluster. With voters, only a round may change the stamp.
  @Test func `a notify is never merged`() {
    var voter = VoterFixture.seated()

    let ahead = voter.fixture.handle(.notified(Stamp(generation: 4, value: 1), by: "", RequestID(1)))
    #expect(ahead.results == [.notAgreed(current: VoterFixture.stamp)])
    #expect(voter.fixture.node.stamp == VoterFixture.stamp)

    let effects = voter.fixture.handle(.notified(VoterFixture.stamp, by: "", RequestID(2)))
    #expect(effects.results == [.done(VoterFixture.stamp)])
  }

  // MARK: The takeover timeout

  /// Otherwise a voter that started long before the others would be slow to replace a crashed proposer.
  @Test func `a long wait for a seat does not lengthen the timeout`() {
    var submitter = BatchSubmitter(seat: 0, identity: VoterFixture.disk(0))
    var generator = Generator(seed: 1)
    var output = ConsensusOutput()
    let seatedAt = start + .seconds(10)
    // The first batch claims the seat, and takes ten seconds. The second is an ordinary batch.
    submitter.beginBatch(at: start, using: &generator)
    submitter.learn(state, endsImpasse: false, at: seatedAt, into: &output)
    submitter.beginBatch(at: seatedAt, using: &generator)
    let takeover = submitter.takeoverTime(
      mayHaveProposer: true, networkTime: .zero, expectedRoundEnd: { waitStart in waitStart })

    // The shortest timeout is 20 ms, plus up to 50 % of jitter.
    #expect(takeover - seatedAt <= .milliseconds(30))
  }

  /// Runs the voter until it begins a ballot, and returns how long that took.
  private func millisecondsToTakeOver(_ voter: inout VoterFixture) throws -> Int64 {
    let before = voter.fixture.elapsed
    _ = try voter.takeOver()
    return (voter.fixture.elapsed - before).microseconds / 1000
  }

  @Test func `a voter waits a random 20 to 30 ms for a proposer`() throws {
    let waits = try (1...20 as ClosedRange<UInt64>).map { seed in
      var voter = VoterFixture.seated(seed: seed)
      voter.request(.add(1))
      return try millisecondsToTakeOver(&voter)
    }

    #expect(waits.allSatisfy { (20...30).contains($0) })
    #expect(Set(waits).count > 3)
  }

  /// A voter whose client waits, and whose disk has just begun to sync a promise.
  private func syncingVoter() throws -> VoterFixture {
    var voter = VoterFixture.seated()
    voter.fixture.syncsAtOnce = false
    try receiveHigherBallot(&voter)
    voter.request(.add(1), within: .seconds(60))
    return voter
  }

  @Test func `a voter whose own disk is slow waits four syncs for the proposer`() throws {
    var voter = try syncingVoter()

    var effects = voter.advance(by: .seconds(1))
    #expect(effects.prepares.isEmpty)

    voter.fixture.syncsAtOnce = true
    effects = voter.fixture.handle(.stored)
    #expect(effects.prepares.isEmpty)

    // The sync took one second, so three of the four seconds are left.
    let remainingWait = try millisecondsToTakeOver(&voter)
    #expect((3000...3001).contains(remainingWait))
  }

  @Test func `a voter whose own disk hangs waits eight seconds for the proposer`() throws {
    var voter = try syncingVoter()
    let wait = try millisecondsToTakeOver(&voter)

    #expect((8000...8001).contains(wait))
  }

  /// The voter p1 begins the next ballot.
  @discardableResult
  private func receiveHigherBallot(_ voter: inout VoterFixture) throws -> Ballot {
    let counter = try #require(voter.status?.ballot)
    let ballot = Ballot(counter: counter + 1, seat: 1, random: 0)
    voter.receive(.prepare(ballot), from: 1)
    return ballot
  }

  @Test func `the timeout doubles with each ballot that decides nothing, far beyond a slow round`() throws {
    var voter = VoterFixture()
    // Each iteration has two ballots, one of this voter and one of p1, so the timeout grows fourfold.
    for minimumWait: Int64 in [20, 80, 320, 1280, 5120, 20_480] {
      let maximumWait = minimumWait * 3 / 2  // The jitter adds up to 50 %.
      let wait = try millisecondsToTakeOver(&voter)
      #expect((minimumWait...maximumWait).contains(wait))

      try receiveHigherBallot(&voter)
    }
  }

  enum ProposerLoss: CaseIterable { case stoppedProposing, left, unreachableForAll }

  @Test(arguments: ProposerLoss.allCases)
  func `a long timeout is cut short when it is known that nobody proposes`(loss: ProposerLoss) throws {
    var voter = VoterFixture()
    var ballot = Ballot.zero
    // Each ballot doubles the timeout, which ends up far above ten seconds.
    for _ in 0..<12 { ballot = try receiveHigherBallot(&voter) }

    // The proposer stops responding to this voter, but p2 still reaches it.
    voter.fixture.pollResponses[Peer(1).address] = nil
    var effects = voter.advance(by: .seconds(10))
    #expect(effects.prepares.isEmpty)

    switch loss {
    case .stoppedProposing:
      var response = VoterFixture.pollResponse(seat: 1)
      response.highestBallot = ballot
      response.isProposing = false
      effects = voter.respondToPolls(with: response, from: Peer(1))
    case .left:
      effects = voter.receiveGoodbye(from: Peer(1))
    case .unreachableForAll:
      var response = VoterFixture.pollResponse(seat: 2)
      response.responsiveSeats = SeatSet(bits: 0b101)  // Seats 0 and 2.
      effects = voter.respondToPolls(with: response, from: Peer(2))
    }
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter begins no ballot and serves no read while it waits for the cluster's value`() {
    var fixture = restartedVoter()
    var peer = Peer(1)
    peer.isAuthoritative = false
    fixture.pollResponses[peer.address] = VoterFixture.pollResponse(seat: 1, VoterFixture.state())
    fixture.join([peer])

    // The wait ends after 1.5 seconds.
    var effects = fixture.handle(.readRequested(RequestID(0)))
    effects += fixture.handle(.writeRequested(Write(.add(1)), RequestID(1)))
    effects += fixture.advance(by: .milliseconds(1400))
    #expect(effects.prepares.isEmpty)
    #expect(effects.results.isEmpty)

    effects = fixture.advance(by: .milliseconds(110))
    #expect(effects.prepares.count == 1)
    #expect(effects.results == [.done(VoterFixture.stamp)])
  }

  /// In an impasse enough voters respond, but no round can commit. Here their disks are behind the gossiped stamp.
  @Test func `an impasse does not count as the time of a round`() throws {
    var voter = VoterFixture.seated()
    let later = VoterFixture.state(round: 15, stamp: Stamp(generation: 13, value: 55))
    voter.receiveGossip(later.stamp)
    let ballot = try voter.takeOver()

    // The impasse lasts until p2 brings the later state.
    voter.receivePromise(ballot, from: 1)
    voter.advance(by: .seconds(20))
    let proposal = try #require(voter.receivePromise(ballot, from: 2, later).proposals.first)
    voter.receiveAccepted(proposal, in: ballot, from: 2)

    try receiveHigherBallot(&voter)
    voter.request(.add(1))
    let wait = try millisecondsToTakeOver(&voter)

    #expect(wait <= 30, "the shortest timeout of 20 ms, plus jitter")
  }

  @Test func `the timeout is four times what the last batch took`() throws {
    var voter = VoterFixture.seated()
    let batch = try #require(voter.request(.add(1)).batches.first)
    voter.advance(by: .milliseconds(15))
    voter.receive(.commit(state.next(applying: batch)), from: 1)
    voter.request(.add(1))
    let wait = try millisecondsToTakeOver(&voter)

    #expect((60...90).contains(wait), "four times 15 ms, plus up to 50 % of jitter")
  }

  /// Three batches take 15 ms, `secondBatch` and 1 ms, with `pause` between them. All times are milliseconds.
  @Test(
    arguments: [
      (secondBatch: 1, pause: 500, expectedWait: 60...90),
      (secondBatch: 1, pause: 15_500, expectedWait: 20...30),
      (secondBatch: 10, pause: 15_500, expectedWait: 60...90),
    ] as [(Int, Int, ClosedRange<Int64>)])
  func `a slow batch sets the timeout for 30 seconds, and a batch over half as slow renews that period`(
    secondBatch: Int, pause: Int, expectedWait: ClosedRange<Int64>
  ) throws {
    var voter = VoterFixture.seated()
    var state = state
    func commitBatch(after pause: Int, taking duration: Int) throws {
      voter.advance(by: .milliseconds(pause))
      let batch = try #require(voter.request(.add(1)).batches.last)
      state = state.next(applying: batch)
      voter.advance(by: .milliseconds(duration))
      voter.receive(.commit(state), from: 1)
    }
    try commitBatch(after: 0, taking: 15)
    try commitBatch(after: pause, taking: secondBatch)
    try commitBatch(after: pause, taking: 1)

    voter.request(.add(1))
    let wait = try millisecondsToTakeOver(&voter)

    #expect(expectedWait.contains(wait))
  }

  @Test func `a voter with nothing to do only polls`() {
    var voter = VoterFixture.seated()

    let effects = voter.advance(by: .seconds(5))

    #expect(effects.messages.isEmpty)
  }

  // MARK: Reports

  @Test func `a lost majority is a fault until a second voter responds again`() {
    var voter = VoterFixture.seated()

    voter.receiveGoodbye(from: Peer(1), Peer(2))
    voter.advance(by: .seconds(10))
    #expect(voter.fixture.node.health.consensus?.problem == .noQuorum)
    #expect(voter.fixture.node.health.consensus?.voters.map(\.state) == [.voting, .away, .away])

    // p1 returns at another address. It counts only once it has responded to a poll.
    voter.fixture.join([Peer(21, named: "p1")])
    #expect(voter.fixture.node.health.consensus?.problem == .noQuorum)

    voter.respondToPolls(with: VoterFixture.pollResponse(seat: 1), from: Peer(21, named: "p1"))
    #expect(voter.fixture.node.health.consensus?.problem == nil)
  }

  @Test func `two members with one voter's name are a fault until one is gone`() {
    var voter = VoterFixture.seated()

    voter.fixture.join([Peer(20, named: "p2")])
    #expect(voter.fixture.node.health.duplicateVoters == [Peer(2).address, Peer(20).address])

    _ = voter.receiveGoodbye(from: Peer(2))
    #expect(voter.fixture.node.health.duplicateVoters.isEmpty)
  }

  @Test(arguments: [(isCopy: false, holder: Peer(2).address), (isCopy: true, holder: nil)] as [(Bool, Address?)])
  func `of two members with one name, the only one with the seat's disk holds it`(isCopy: Bool, holder: Address?) {
    var voter = VoterFixture.seated()
    let duplicate = Peer(20, named: "p2")
    voter.fixture.join([duplicate])
    // A replaced voter believes that it still holds the seat.
    var response = VoterFixture.pollResponse(seat: 2)
    if !isCopy { response.identity += 100 }

    _ = voter.respondToPolls(with: VoterFixture.pollResponse(seat: 2), from: Peer(2))
    _ = voter.respondToPolls(with: response, from: duplicate)

    #expect(voter.fixture.node.health.seatedDuplicate == holder)
  }

  @Test(arguments: [(names: ["p0", "p1", "p2"], isInDoubt: false), (names: ["p0", "p3", "p4"], isInDoubt: true)])
  func `a node wakes up to recheck names only while the list of voters looks wrong`(names: [String], isInDoubt: Bool) {
    let context = Context.withPeers(2)
    var activeVoters = ActiveVoters(VoterSet(names))
    var outbox = Outbox()
    _ = activeVoters.update(context)

    activeVoters.verifyNames(context, into: &outbox)

    let isCheckPlanned = activeVoters.nextNameCheck < .distantFuture
    #expect(isCheckPlanned == isInDoubt)
  }

  @Test func `a voter reports once that it has its seat`() {
    var voter = VoterFixture()

    var effects = voter.receive(.commit(VoterFixture.state(round: 5)), from: 1)
    effects += voter.receive(.commit(VoterFixture.state(round: 6)), from: 1)

    #expect(effects.consensusReports == [.seated])
  }

  @Test func `an old stamp on a vote or a submit triggers no gossip, because the commit brings the new one`() {
    var voter = VoterFixture.seated()
    var behind = Peer(2)
    behind.stamp = .initial
    let submit = ConsensusMessage.submit(identity: VoterFixture.disk(2), Batch(id: 1, after: 1, operations: []))

    var effects = voter.receive(.vote(VoterFixture.record(VoterFixture.disk(2))), from: behind)
    #expect(effects.sent(.gossip).isEmpty)

    effects = voter.receive(submit, from: behind)
    #expect(effects.sent(.gossip).isEmpty)

    // On another kind of message, the old stamp does trigger gossip.
    effects = voter.receive(.tokenWanted, from: behind)
    #expect(effects.sent(.gossip).count == 1)
  }

  @Test func `a vote that asks for an introduction still gets it`() {
    var voter = VoterFixture.seated()
    let vote = Message.Body.consensus(.vote(VoterFixture.record(VoterFixture.disk(2))))

    let effects = voter.fixture.receive(vote, from: Peer(2), wantsIntroduction: true)

    #expect(effects.sent(.gossip).count == 1)
  }
}
