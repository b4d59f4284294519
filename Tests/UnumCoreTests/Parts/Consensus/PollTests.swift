// Polls, message by message: the reads that they serve, and what they say about who can vote.
//
// The node under test is the voter p0, and `from: 1` means from the voter p1. By default there are three voters, p1
// proposes, and round 5 has committed the value 45 in generation 3.
//
// A *poll* asks the other voters what their disks hold. The test's voters respond automatically, as set in
// `pollResponses`. A *seat* names the disk whose votes count for a voter.

import Testing

@testable import UnumCore

extension VoterFixture {
  /// Another voter responds to one poll, with this state on its disk.
  @discardableResult
  fileprivate mutating func receivePollResponse(_ nonce: UInt64, with state: ConsensusState, from seat: Int) -> [Effect]
  {
    receive(.pollResponse(VoterFixture.pollResponse(seat: seat, nonce: nonce, state)), from: seat)
  }
}

struct PollTests {
  private let state = VoterFixture.state()

  /// A voter with a read, and the nonce of the poll that carries it. Only the test responds to polls.
  private func reading(size: Int = 3) throws -> (VoterFixture, UInt64) {
    var voter = VoterFixture.seated(size: size)
    voter.fixture.pollResponses = [:]
    let nonce = try #require(voter.request(.read).polls.first)
    return (voter, nonce)
  }

  // MARK: Reads

  @Test func `a read is served once a majority holds our state, without a round or a sync`() throws {
    var (voter, nonce) = try reading(size: 5)
    let state = VoterFixture.state(size: 5)

    // A duplicate response counts only once.
    let response = VoterFixture.pollResponse(seat: 1, nonce: nonce, state)
    var effects = voter.receive(.pollResponse(response), from: 1)
    effects += voter.receive(.pollResponse(response), from: 1)
    #expect(effects.results.isEmpty)

    effects += voter.receivePollResponse(nonce, with: state, from: 2)
    #expect(effects.results == [.done(VoterFixture.stamp)])

    effects += voter.advance(by: .seconds(3))
    #expect(effects.messages.isEmpty)
    #expect(effects.storedVotes.isEmpty)
  }

  @Test func `a read does not join a poll that began before it, and an old response does not count`() throws {
    var (voter, nonce) = try reading()

    var effects = voter.request(.read)
    #expect(effects.polls.isEmpty)

    let firstPollEnd = voter.receivePollResponse(nonce, with: state, from: 1)
    let nextNonce = try #require(firstPollEnd.polls.first)
    #expect(firstPollEnd.results.count == 1)
    #expect(nextNonce != nonce)

    effects = voter.receivePollResponse(nonce, with: state, from: 2)
    #expect(effects.results.isEmpty)

    effects = voter.receivePollResponse(nextNonce, with: state, from: 2)
    #expect(effects.results.count == 1)
  }

  @Test func `two processes use different nonces`() {
    var one = VoterFixture.seated(seed: 1)
    var other = VoterFixture.seated(seed: 2)
    let nonces = one.request(.read).polls

    let otherNonces = other.request(.read).polls

    #expect(nonces != otherNonces)
  }

  /// How a voter's response differs from the state of the node under test.
  enum Difference { case round, ballot, disk }

  private func response(seat: Int, nonce: UInt64, differingIn difference: Difference) -> ConsensusMessage {
    var response = VoterFixture.pollResponse(seat: seat, nonce: nonce, state)
    switch difference {
    case .round: response.round -= 1
    case .ballot: response.accepted.counter -= 1
    case .disk: response.identity = VoterFixture.newDisk
    }
    return .pollResponse(response)
  }

  @Test(arguments: [
    (first: Difference.round, second: Difference.round),
    (first: .ballot, second: .ballot),
    (first: .disk, second: .round),
  ])
  func `if both other voters differ, the read goes through a round`(first: Difference, second: Difference) throws {
    var (voter, nonce) = try reading()

    var effects = voter.receive(response(seat: 1, nonce: nonce, differingIn: first), from: 1)
    #expect(effects.batches.isEmpty)

    effects = voter.receive(response(seat: 2, nonce: nonce, differingIn: second), from: 2)
    #expect(effects.results.isEmpty)
    #expect(effects.batches.map(\.operations) == [[.init(.read)]])
  }

  @Test func `if one voter differs and the other has left, a read goes through a round at once`() throws {
    var (voter, nonce) = try reading()
    voter.receiveGoodbye(from: Peer(2))

    let effects = voter.receivePollResponse(nonce, with: VoterFixture.state(round: 4), from: 1)

    #expect(effects.batches.map(\.operations) == [[.init(.read)]])
  }

  @Test func `if one voter differs and the other is silent, a read goes through a round within 10 ms`() throws {
    var (voter, nonce) = try reading()

    voter.receivePollResponse(nonce, with: VoterFixture.state(round: 4), from: 1)
    let effects = voter.advance(by: .milliseconds(10))

    #expect(effects.batches.map(\.operations) == [[.init(.read)]])
  }

  @Test func `a poll is sent again to those that have not responded`() throws {
    var (voter, nonce) = try reading(size: 5)

    voter.receivePollResponse(nonce, with: VoterFixture.state(size: 5), from: 1)
    let again = voter.advance(by: .milliseconds(10))

    #expect(again.polls == [nonce])
    #expect(again.messagesWithPolls.map(\.to) == [2, 3, 4].map { Peer($0).address })
  }

  @Test func `the bootstrap serves no read, because it may be unfinished`() throws {
    // The bootstrap is round 1, which assigns the seats. All voters must store it, not just a majority.
    let bootstrap = VoterFixture.state(round: 1, stamp: .initial)
    var voter = VoterFixture(bootstrap)
    for seat in [1, 2] {
      voter.respondToPolls(with: VoterFixture.pollResponse(seat: seat, bootstrap), from: Peer(seat))
    }

    var effects = voter.request(.read)
    effects += voter.advance(by: .milliseconds(1500))

    #expect(effects.results.isEmpty)
  }

  @Test func `a majority with an older stamp than the node shows serves no read, and is reported while idle`() {
    var voter = VoterFixture.seated()
    for seat in [1, 2] { voter.respondToPolls(with: VoterFixture.pollResponse(seat: seat, state), from: Peer(seat)) }
    voter.receiveGossip(Stamp(generation: 13, value: 55))
    var idle = voter

    var effects = voter.request(.read)
    effects += voter.advance(by: .seconds(2))
    #expect(effects.results == [.notApplied(.belowKnown)])

    // The copy without a read finds the problem by its regular poll, once a second.
    idle.advance(by: .milliseconds(1100))
    #expect(idle.status?.problem == .belowKnown)
  }

  @Test func `a read that times out during its poll names the voter's problem`() {
    var withoutOurSeat = state
    withoutOurSeat.seats[0].holder = VoterFixture.newDisk
    var voter = VoterFixture(withoutOurSeat)
    voter.fixture.pollResponses = [:]

    var effects = voter.request(.read, within: .milliseconds(1))
    #expect(effects.results.isEmpty)

    effects = voter.advance(by: .milliseconds(1))
    #expect(effects.results == [.notApplied(.noSeat)])
  }

  @Test func `the member list shows who proposes, who votes and who follows`() {
    let fixture = VoterFixture.seated().fixture
    #expect(fixture.member(Peer(0))?.role == .voter)
    #expect(fixture.member(Peer(1))?.role == .proposer)
    #expect(fixture.member(Peer(2))?.role == .voter)
    #expect(fixture.member(VoterFixture.follower)?.role == .follower)
  }

  @Test func `a voter responds to a poll at once, with what its disk has synced`() {
    var voter = VoterFixture.seated()
    voter.fixture.syncsAtOnce = false
    voter.receive(.accept(VoterFixture.ballot, VoterFixture.state(round: 6)), from: 1)
    let expected = PollResponse(
      nonce: 7, identity: VoterFixture.disk(0), accepted: VoterFixture.ballot, round: 5,
      highestBallot: VoterFixture.ballot,
      disk: .working,
      holdsSeat: true, isProposing: false, responsiveSeats: SeatSet(bits: 0b111))

    let effects = voter.receive(.poll(nonce: 7), from: 2)

    #expect(effects.pollResponses == [expected])
  }

  @Test func `a confirmed poll shows a stamp whose commit was lost`() {
    var voter = VoterFixture.seated()
    let next = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 46))
    voter.receive(.accept(VoterFixture.ballot, next), from: 1)

    voter.respondToPolls(with: VoterFixture.pollResponse(seat: 2, next), from: Peer(2))
    // The next regular poll comes within a second.
    let effects = voter.advance(by: .milliseconds(1100))

    #expect(effects.published == [next.stamp])
    #expect(effects.batches.isEmpty)
  }

  @Test func `a voter that is behind the stamp that it shows asks for a round`() {
    var voter = VoterFixture.seated()

    let effects = voter.receiveGossip(Stamp(generation: 13, value: 55))

    #expect(effects.batches.map(\.operations) == [[]], "one empty batch")
  }

  @Test func `a voter asks for a round when a poll shows that it has missed one, even with the same stamp`() {
    var voter = VoterFixture.seated()
    let response = VoterFixture.pollResponse(seat: 2, VoterFixture.state(round: 6))

    let effects = voter.respondToPolls(with: response, from: Peer(2))

    #expect(effects.batches.map(\.operations) == [[]], "one empty batch")
  }

  @Test func `a read that is waiting for its poll is refused when the quorum is lost`() {
    var voter = VoterFixture.seated()
    voter.fixture.pollResponses = [:]

    voter.request(.read, within: .seconds(60))
    // Silent voters count as cut off after four seconds.
    let effects = voter.advance(by: .milliseconds(4500))

    #expect(effects.results == [.notApplied(.noQuorum)])
  }

  // MARK: Who can vote

  @Test func `an idle voter polls each other voter once a second`() {
    var voter = VoterFixture.seated()

    voter.advance(by: .milliseconds(1500))
    let effects = voter.advance(by: .seconds(10))

    #expect(effects.messagesWithPolls.count == 20)
  }

  @Test
  func `members that stop responding to polls are cut off after four seconds, and operations are refused at once`() {
    var voter = VoterFixture.seated()

    voter.fixture.pollResponses = [:]
    voter.advance(by: .milliseconds(3999))
    #expect(voter.states == [.voting, .voting, .voting])
    #expect(voter.status?.proposer == "p1")

    // Silent voters are polled every 250 ms. A voter that reaches no majority shows itself as cut off too.
    voter.advance(by: .milliseconds(251))
    #expect(voter.states == [.cutOff, .cutOff, .cutOff])
    #expect(voter.status?.proposer == nil)

    var refused = voter.request(.add(1))
    refused += voter.request(.read)
    #expect(refused.results == [.notApplied(.noQuorum), .notApplied(.noQuorum)])

    voter.fixture.pollResponses[Peer(2).address] = VoterFixture.pollResponse(seat: 2)
    // The next poll, and the time for its response.
    voter.advance(by: .milliseconds(252))
    #expect(voter.states == [.voting, .cutOff, .voting])
    #expect(voter.status?.problem == nil)
  }

  @Test func `a vote counts as a response`() {
    var voter = VoterFixture.seated()
    voter.fixture.pollResponses = [:]
    voter.advance(by: .seconds(3))
    voter.receivePromise(VoterFixture.ballot, from: 1)

    // This vote does not count, because its disk does not hold the seat of p2.
    voter.receivePromise(VoterFixture.ballot, from: 2, disk: VoterFixture.newDisk)
    voter.advance(by: .seconds(3))

    #expect(voter.states == [.voting, .voting, .cutOff])
  }

  @Test func `a voter counts only with a working disk that holds its seat`() {
    var voter = VoterFixture.seated(size: 5)
    var responses = (0..<5).map { VoterFixture.pollResponse(seat: $0) }
    responses[1].disk = .hung
    responses[2].disk = .failed
    responses[3].identity = VoterFixture.newDisk

    for seat in 1...3 { voter.respondToPolls(with: responses[seat], from: Peer(seat)) }
    #expect(voter.states == [.voting, .diskHung, .diskFailed, .noSeat, .voting])
    #expect(voter.status?.problem == .noQuorum)

    // The new disk of p3 got its seat in a round that this node has missed.
    responses[3].round = 6
    voter.respondToPolls(with: responses[3], from: Peer(3))
    #expect(voter.states?[3] == .voting)
    #expect(voter.status?.problem == nil)
  }

  @Test(arguments: [DiskHealth.hung, .failed])
  func `a voter begins no ballot until a majority has working disks`(disk: DiskHealth) {
    var voter = VoterFixture()
    for seat in [1, 2] {
      var response = VoterFixture.pollResponse(seat: seat)
      response.disk = disk
      voter.respondToPolls(with: response, from: Peer(seat))
    }

    var effects = voter.advance(by: .milliseconds(5500))
    #expect(effects.prepares.isEmpty)

    effects = voter.respondToPolls(with: VoterFixture.pollResponse(seat: 2), from: Peer(2))
    effects += voter.advance(by: .milliseconds(30))  // The takeover timeout.
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter that kept its disk says that disks are lost when two of three come back empty`() {
    var voter = VoterFixture.seated()
    func restartOnEmptyDisk(seat: Int) {
      var response = VoterFixture.pollResponse(seat: seat)
      response.identity = VoterFixture.newDisk + UInt64(seat)
      response.holdsSeat = false
      voter.respondToPolls(with: response, from: Peer(seat))
    }
    restartOnEmptyDisk(seat: 1)
    #expect(voter.status?.problem == nil)

    restartOnEmptyDisk(seat: 2)
    #expect(voter.status?.problem == .disksLost)

    let effects = voter.request(.add(1))
    #expect(effects.results == [.notApplied(.disksLost)])

    // A voter that is away may come back with its disk.
    voter.receiveGoodbye(from: Peer(2))
    #expect(voter.status?.problem == .noQuorum)
  }

  @Test func `a namesake without the seat does not speak for the voter that has it`() {
    var voter = VoterFixture.seated()
    let namesake = Peer(20, named: "p2")
    var response = VoterFixture.pollResponse(seat: 2)
    response.identity = VoterFixture.newDisk
    response.holdsSeat = false
    voter.fixture.join([namesake])

    voter.respondToPolls(with: response, from: namesake)

    #expect(voter.states?[2] == .voting)
  }

  /// An impasse is a reason why no round can commit although enough voters respond.
  @Test func `a voter reports the impasse that its proposer has found, until the next commit`() {
    var voter = VoterFixture.seated()
    func reportImpasse(from seat: Int) {
      var response = VoterFixture.pollResponse(seat: seat)
      response.highestBallot = VoterFixture.ballot
      response.impasse = .belowKnown
      voter.respondToPolls(with: response, from: Peer(seat))
    }
    reportImpasse(from: 2)
    #expect(voter.status?.problem == nil, "p2 is not the proposer")

    reportImpasse(from: 1)
    let effects = voter.request(.add(1))
    #expect(effects.results == [.notApplied(.belowKnown)])

    voter.receive(.commit(VoterFixture.state(round: 6)), from: 1)
    #expect(voter.status?.problem == nil)
  }

  @Test func `an impasse that an earlier ballot has found ends when a poll confirms our state`() throws {
    var voter = VoterFixture.seated()
    voter.requestNoOpRound()
    let ballot = try voter.takeOver()
    for seat in [1, 2] { voter.receivePromise(ballot, from: seat, disk: VoterFixture.newDisk + UInt64(seat), .blank) }
    voter.receive(.prepare(Ballot(counter: ballot.counter + 1, seat: 1, random: 0)), from: 1)
    #expect(voter.status?.problem == .disksLost)

    // The disk of p2 is back. The next regular poll comes within a second.
    voter.respondToPolls(with: VoterFixture.pollResponse(seat: 2, state), from: Peer(2))
    let effects = voter.advance(by: .milliseconds(1100))

    #expect(effects.commits.isEmpty)
    #expect(voter.status?.problem == nil)
  }

  @Test func `a proposer learns from a poll that it has been replaced`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    var response = VoterFixture.pollResponse(seat: 1)
    response.highestBallot = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)

    voter.respondToPolls(with: response, from: Peer(1))
    #expect(voter.status?.proposer == "p1")

    let effects = voter.request(.add(1))
    #expect(effects.proposals.isEmpty)
  }
}
