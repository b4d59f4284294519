// Polls, message by message: the reads that they serve, and what they say about who can vote.

import Testing

@testable import UnumCore

struct PollTests {
  private let state = VoterFixture.state()

  /// A voter with a read, and the nonce of the poll that carries it. Only the test responds to polls.
  private func reading(size: Int = 3) throws -> (VoterFixture, UInt64) {
    var voting = VoterFixture.seated(size: size)
    voting.fixture.pollResponses = [:]
    let nonce = try #require(voting.request(.read).polls.first)
    return (voting, nonce)
  }

  // MARK: Reads

  @Test func `a read is served once a majority holds our state, without a round or a sync`() throws {
    var (voting, nonce) = try reading(size: 5)
    let state = VoterFixture.state(size: 5)
    let first = [1, 1].flatMap {
      voting.receive(.pollResponse(VoterFixture.pollResponse($0, nonce: nonce, state)), from: $0)
    }
    #expect(first.results.isEmpty)
    let second = voting.receive(.pollResponse(VoterFixture.pollResponse(2, nonce: nonce, state)), from: 2)
    #expect(second.results == [.done(VoterFixture.stamp)])
    let all = first + second + voting.advance(by: .seconds(3))
    #expect(all.messages.isEmpty)
    #expect(all.storedVotes.isEmpty)
  }

  @Test func `a read does not join a poll that began before it, and an old response does not count`() throws {
    var (voting, nonce) = try reading()
    #expect(voting.request(.read).polls.isEmpty)
    let first = voting.receive(.pollResponse(VoterFixture.pollResponse(1, nonce: nonce, state)), from: 1)
    let next = try #require(first.polls.first)
    #expect(first.results.count == 1)
    #expect(next != nonce)
    #expect(voting.receive(.pollResponse(VoterFixture.pollResponse(2, nonce: nonce, state)), from: 2).results.isEmpty)
    #expect(voting.receive(.pollResponse(VoterFixture.pollResponse(2, nonce: next, state)), from: 2).results.count == 1)
  }

  @Test func `two processes use different nonces`() {
    var (one, other) = (VoterFixture.seated(seed: 1), VoterFixture.seated(seed: 2))
    #expect(one.request(.read).polls != other.request(.read).polls)
  }

  @Test(arguments: ["round", "ballot", "disk"])
  func `if the others differ, the read goes through a round`(difference: String) throws {
    var (voting, nonce) = try reading()
    var effects: [Effect] = []
    for seat in [1, 2] {
      #expect(effects.batches.isEmpty)
      var response = VoterFixture.pollResponse(seat, nonce: nonce, state)
      switch (difference, seat) {
      case ("ballot", _): response.accepted.counter -= 1
      case ("disk", 1): response.identity = 777
      default: response.round -= 1
      }
      effects = voting.receive(.pollResponse(response), from: seat)
    }
    #expect(effects.results.isEmpty)
    #expect(effects.batches.map(\.operations) == [[.init(.read)]])
  }

  @Test(arguments: [true, false])
  func `a read does not wait long for a third voter that could decide its poll`(isGone: Bool) throws {
    var (voting, nonce) = try reading()
    if isGone { voting.leave(Peer(2)) }
    let differing = voting.receive(
      .pollResponse(VoterFixture.pollResponse(1, nonce: nonce, VoterFixture.state(round: 4))), from: 1)
    #expect((isGone ? differing : voting.advance(by: .milliseconds(10))).batches.map(\.operations) == [[.init(.read)]])
  }

  @Test func `a poll is sent again to those that have not responded`() throws {
    var (voting, nonce) = try reading(size: 5)
    voting.receive(.pollResponse(VoterFixture.pollResponse(1, nonce: nonce, VoterFixture.state(size: 5))), from: 1)
    let again = voting.advance(by: .milliseconds(10))
    #expect(again.polls == [nonce])
    #expect(again.messagesWithPolls.map(\.to) == [2, 3, 4].map { Peer($0).address })
  }

  @Test func `the bootstrap serves no read, because it may be unfinished`() throws {
    let bootstrap = VoterFixture.state(round: 1, stamp: .initial)
    var voting = VoterFixture(bootstrap)
    for seat in [1, 2] { voting.respondToPolls(with: VoterFixture.pollResponse(seat, bootstrap), from: Peer(seat)) }
    #expect((voting.request(.read) + voting.advance(by: .milliseconds(1500))).results.isEmpty)
  }

  @Test func `a majority with an older stamp than the node shows serves no read, and is reported while idle`() {
    var voting = VoterFixture.seated()
    for seat in [1, 2] { voting.respondToPolls(with: VoterFixture.pollResponse(seat, state), from: Peer(seat)) }
    voting.gossip(Stamp(generation: 13, value: 55))
    var idle = voting
    #expect((voting.request(.read) + voting.advance(by: .seconds(2))).results == [.notApplied(.belowKnown)])
    idle.advance(by: .milliseconds(1100))
    #expect(idle.status?.problem == .belowKnown)
  }

  @Test func `a read whose time ends during its poll names the voter's problem`() {
    var taken = state
    taken.seats[0].holder = 777
    var voting = VoterFixture(taken)
    voting.fixture.pollResponses = [:]
    #expect(voting.request(.read, within: .milliseconds(1)).results.isEmpty)
    #expect(voting.advance(by: .milliseconds(1)).results == [.notApplied(.noSeat)])
  }

  @Test func `the member list shows who proposes, who votes and who follows`() {
    let fixture = VoterFixture.seated().fixture
    #expect([0, 1, 2, 9].map { fixture.member(Peer($0))?.role } == [.voter, .proposer, .voter, .follower])
  }

  @Test func `a voter responds to a poll at once, with what its disk has synced`() {
    var voting = VoterFixture.seated()
    voting.fixture.syncsAtOnce = false
    voting.receive(.accept(VoterFixture.ballot, VoterFixture.state(round: 6)), from: 1)
    let expected = PollResponse(
      nonce: 7, identity: VoterFixture.disk(0), accepted: VoterFixture.ballot, round: 5,
      highestBallot: VoterFixture.ballot,
      disk: .working,
      holdsSeat: true, isProposing: false, responsiveSeats: SeatSet(bits: 0b111))
    #expect(voting.receive(.poll(nonce: 7), from: 2).pollResponses == [expected])
  }

  @Test func `a confirmed poll shows a stamp whose commit was lost`() {
    var voting = VoterFixture.seated()
    let next = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 46))
    voting.receive(.accept(VoterFixture.ballot, next), from: 1)
    voting.respondToPolls(with: VoterFixture.pollResponse(2, next), from: Peer(2))
    let effects = voting.advance(by: .milliseconds(1100))
    #expect(effects.published == [next.stamp])
    #expect(effects.batches.isEmpty)
  }

  @Test func `a voter that is behind the stamp that it shows asks for a round`() {
    var voting = VoterFixture.seated()
    #expect(voting.gossip(Stamp(generation: 13, value: 55)).batches.map(\.operations) == [[]])
  }

  @Test func `a read that is waiting for its poll is refused when the quorum is lost`() {
    var voting = VoterFixture.seated()
    voting.fixture.pollResponses = [:]
    voting.request(.read, within: .seconds(60))
    #expect(voting.advance(by: .milliseconds(4500)).results == [.notApplied(.noMajority)])
  }

  // MARK: Who can vote

  @Test func `an idle voter polls each other voter once a second`() {
    var voting = VoterFixture.seated()
    voting.advance(by: .milliseconds(1500))
    #expect(voting.advance(by: .seconds(10)).messagesWithPolls.count == 20)
  }

  @Test
  func `members that stop responding to polls are cut off after four seconds, and operations are refused at once`() {
    var voting = VoterFixture.seated()
    voting.fixture.pollResponses = [:]
    voting.advance(by: .milliseconds(3999))
    #expect(voting.states == [.voting, .voting, .voting])
    #expect(voting.status?.proposer == "p1")
    voting.advance(by: .milliseconds(251))
    #expect(voting.states == [.cutOff, .cutOff, .cutOff])
    #expect(voting.status?.proposer == nil)
    let refused = voting.request(.add(1)) + voting.request(.read)
    #expect(refused.results == [.notApplied(.noMajority), .notApplied(.noMajority)])
    voting.fixture.pollResponses[Peer(2).address] = VoterFixture.pollResponse(2)
    voting.advance(by: .milliseconds(252))
    #expect(voting.states == [.voting, .cutOff, .voting])
    #expect(voting.status?.problem == nil)
  }

  @Test func `a vote counts as a response`() {
    var voting = VoterFixture.seated()
    voting.fixture.pollResponses = [:]
    voting.advance(by: .seconds(3))
    voting.promise(VoterFixture.ballot, from: 1)
    voting.promise(VoterFixture.ballot, from: 2, disk: 777)
    voting.advance(by: .seconds(3))
    #expect(voting.states == [.voting, .voting, .cutOff])
  }

  @Test func `a voter counts only with a working disk that holds its seat`() {
    var voting = VoterFixture.seated(size: 5)
    var responses = (0..<5).map { VoterFixture.pollResponse($0) }
    (responses[1].disk, responses[2].disk, responses[3].identity) = (.hung, .failed, 777)
    for seat in 1...3 { voting.respondToPolls(with: responses[seat], from: Peer(seat)) }
    #expect(
      voting.states == [.voting, .diskHung, .diskFailed, .noSeat, .voting] && voting.status?.problem == .noMajority)
    // It knows a later round than we do, in which it has got the seat.
    responses[3].round = 6
    voting.respondToPolls(with: responses[3], from: Peer(3))
    #expect(voting.states?[3] == .voting)
    #expect(voting.status?.problem == nil)
  }

  @Test(arguments: [DiskHealth.hung, .failed])
  func `a voter begins no ballot until a majority has working disks`(disk: DiskHealth) {
    var voting = VoterFixture()
    for seat in [1, 2] {
      var response = VoterFixture.pollResponse(seat)
      response.disk = disk
      voting.respondToPolls(with: response, from: Peer(seat))
    }
    #expect(voting.advance(by: .milliseconds(5500)).prepares.isEmpty)
    #expect(
      (voting.respondToPolls(with: VoterFixture.pollResponse(2), from: Peer(2)) + voting.advance(by: .milliseconds(30)))
        .prepares.count == 1)
  }

  @Test func `a voter that kept its disk says that disks are lost when two of three come back empty`() {
    var voting = VoterFixture.seated()
    for (seat, problem) in [(1, nil), (2, ConsensusProblem.disksLost)] {
      var response = VoterFixture.pollResponse(seat)
      response.identity = 777 + UInt64(seat)
      response.holdsSeat = false
      voting.respondToPolls(with: response, from: Peer(seat))
      #expect(voting.status?.problem == problem)
    }
    #expect(voting.request(.add(1)).results == [.notApplied(.disksLost)])
    // A voter that is away may come back with its disk.
    voting.leave(Peer(2))
    #expect(voting.status?.problem == .noMajority)
  }

  @Test func `a namesake without the seat does not speak for the voter that has it`() {
    var voting = VoterFixture.seated()
    let namesake = Peer(20, named: "p2")
    var response = VoterFixture.pollResponse(2)
    (response.identity, response.holdsSeat) = (777, false)
    voting.fixture.join([namesake])
    voting.respondToPolls(with: response, from: namesake)
    #expect(voting.states?[2] == .voting)
  }

  @Test func `a voter reports the impasse that its proposer has found, until the next commit`() {
    var voting = VoterFixture.seated()
    var responses = [VoterFixture.pollResponse(1), VoterFixture.pollResponse(2)]
    for index in responses.indices {
      (responses[index].highestBallot, responses[index].impasse) = (VoterFixture.ballot, .belowKnown)
    }
    voting.respondToPolls(with: responses[1], from: Peer(2))
    #expect(voting.status?.problem == nil)
    voting.respondToPolls(with: responses[0], from: Peer(1))
    #expect(voting.request(.add(1)).results == [.notApplied(.belowKnown)])
    voting.receive(.commit(VoterFixture.state(round: 6)), from: 1)
    #expect(voting.status?.problem == nil)
  }

  @Test func `a proposer learns from a poll that it has been replaced`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    var response = VoterFixture.pollResponse(1)
    response.highestBallot = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)
    voting.respondToPolls(with: response, from: Peer(1))
    #expect(voting.status?.proposer == "p1")
    #expect(voting.request(.add(1)).proposals.isEmpty)
  }
}
