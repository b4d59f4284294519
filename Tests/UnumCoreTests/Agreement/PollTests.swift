// Polls, message by message: the reads that they answer, and what they say about who can vote.

import Testing

@testable import UnumCore

@Suite struct PollTests {
  private let state = Booth.state()

  /// A voter with a read, and the nonce of the poll that carries it. Only the test answers polls.
  private func reading(size: Int = 3) throws -> (Booth, UInt64) {
    var booth = Booth.seated(size: size)
    booth.stage.pollAnswers = [:]
    let nonce = try #require(booth.ask(.read).polls.first)
    return (booth, nonce)
  }

  // MARK: Reads

  @Test func `a read is answered once a majority holds our state, without a round or a sync`() throws {
    var (booth, nonce) = try reading(size: 5)
    let state = Booth.state(size: 5)
    let first = [1, 1].flatMap { booth.hear(.pollAnswer(Booth.answer($0, nonce: nonce, state)), from: $0) }
    #expect(first.answers.isEmpty)
    let second = booth.hear(.pollAnswer(Booth.answer(2, nonce: nonce, state)), from: 2)
    #expect(second.outcomes == [.done(Booth.stamp)])
    let all = first + second + booth.pass(3000)
    #expect(all.letters.isEmpty && all.storedVotes.isEmpty)
  }

  @Test func `a read does not join a poll that began before it, and an old answer does not count`() throws {
    var (booth, nonce) = try reading()
    #expect(booth.ask(.read).polls.isEmpty)
    let first = booth.hear(.pollAnswer(Booth.answer(1, nonce: nonce, state)), from: 1)
    let next = try #require(first.polls.first)
    #expect(first.answers.count == 1 && next != nonce)
    #expect(booth.hear(.pollAnswer(Booth.answer(2, nonce: nonce, state)), from: 2).answers.isEmpty)
    #expect(booth.hear(.pollAnswer(Booth.answer(2, nonce: next, state)), from: 2).answers.count == 1)
  }

  @Test func `two processes use different nonces`() {
    var (one, other) = (Booth.seated(seed: 1), Booth.seated(seed: 2))
    #expect(one.ask(.read).polls != other.ask(.read).polls)
  }

  @Test(arguments: ["round", "ballot", "disk"])
  func `if the others differ, the read goes through a round`(difference: String) throws {
    var (booth, nonce) = try reading()
    var effects: [Effect] = []
    for seat in [1, 2] {
      #expect(effects.batches.isEmpty)
      var answer = Booth.answer(seat, nonce: nonce, state)
      switch (difference, seat) {
      case ("ballot", _): answer.accepted.counter -= 1
      case ("disk", 1): answer.identity = 777
      default: answer.round -= 1
      }
      effects = booth.hear(.pollAnswer(answer), from: seat)
    }
    #expect(effects.outcomes.isEmpty)
    #expect(effects.batches.map(\.operations) == [[.init(.read)]])
  }

  @Test(arguments: [true, false])
  func `a read does not wait long for a third voter that could decide its poll`(isGone: Bool) throws {
    var (booth, nonce) = try reading()
    if isGone { booth.bury(Peer(2)) }
    let differing = booth.hear(.pollAnswer(Booth.answer(1, nonce: nonce, Booth.state(round: 4))), from: 1)
    #expect((isGone ? differing : booth.pass(10)).batches.map(\.operations) == [[.init(.read)]])
  }

  @Test func `a poll is sent again to those that have not answered`() throws {
    var (booth, nonce) = try reading(size: 5)
    booth.hear(.pollAnswer(Booth.answer(1, nonce: nonce, Booth.state(size: 5))), from: 1)
    let again = booth.pass(10)
    #expect(again.polls == [nonce] && again.allLetters.map(\.to) == [2, 3, 4].map { Peer($0).address })
  }

  @Test func `the bootstrap answers no read, because it may be unfinished`() throws {
    let bootstrap = Booth.state(round: 1, stamp: .initial)
    var booth = Booth(bootstrap)
    for seat in [1, 2] { booth.report(Booth.answer(seat, bootstrap), from: Peer(seat)) }
    #expect((booth.ask(.read) + booth.pass(1500)).answers.isEmpty)
  }

  @Test func `a majority with an older stamp than the node shows answers no read, and is reported while idle`() {
    var booth = Booth.seated()
    for seat in [1, 2] { booth.report(Booth.answer(seat, state), from: Peer(seat)) }
    booth.gossip(Stamp(generation: 13, value: 55))
    var idle = booth
    #expect((booth.ask(.read) + booth.pass(2000)).outcomes == [.notApplied(.belowKnown)])
    idle.pass(1100)
    #expect(idle.status?.problem == .belowKnown)
  }

  @Test func `a voter answers a poll at once, with what its disk has synced`() {
    var booth = Booth.seated()
    booth.stage.syncsAtOnce = false
    booth.hear(.accept(Booth.ballot, Booth.state(round: 6)), from: 1)
    let expected = PollAnswer(
      nonce: 7, identity: Booth.disk(0), accepted: Booth.ballot, round: 5, highest: Booth.ballot, disk: .working,
      holdsSeat: true, isProposing: false, heard: SeatSet(bits: 0b111))
    #expect(booth.hear(.poll(nonce: 7), from: 2).pollAnswers == [expected])
  }

  @Test func `a confirmed poll shows a stamp whose commit was lost`() {
    var booth = Booth.seated()
    let next = Booth.state(round: 6, stamp: Stamp(generation: 4, value: 46))
    booth.hear(.accept(Booth.ballot, next), from: 1)
    booth.report(Booth.answer(2, next), from: Peer(2))
    let effects = booth.pass(1100)
    #expect(effects.published == [next.stamp] && effects.batches.isEmpty)
  }

  @Test func `a voter that is behind the stamp that it shows asks for a round`() {
    var booth = Booth.seated()
    #expect(booth.gossip(Stamp(generation: 13, value: 55)).batches.map(\.operations) == [[]])
  }

  @Test func `a read that is waiting for its poll is refused when the quorum is lost`() {
    var booth = Booth.seated()
    booth.stage.pollAnswers = [:]
    booth.ask(.read, within: .seconds(60))
    #expect(booth.pass(4500).outcomes == [.notApplied(.noMajority)])
  }

  // MARK: Who can vote

  @Test func `an idle voter polls each other voter once a second`() {
    var booth = Booth.seated()
    booth.pass(1500)
    #expect(booth.pass(10_000).allLetters.count == 20)
  }

  @Test func `members that stop answering polls are cut off after four seconds, and operations are refused at once`() {
    var booth = Booth.seated()
    booth.stage.pollAnswers = [:]
    booth.pass(3999)
    #expect(booth.states == [.voting, .voting, .voting] && booth.status?.proposer == "p1")
    booth.pass(251)
    #expect(booth.states == [.cutOff, .cutOff, .cutOff] && booth.status?.proposer == nil)
    let refused = booth.ask(.add(1)) + booth.ask(.read)
    #expect(refused.outcomes == [.notApplied(.noMajority), .notApplied(.noMajority)])
    booth.stage.pollAnswers[Peer(2).address] = Booth.answer(2)
    booth.pass(252)
    #expect(booth.states == [.voting, .cutOff, .voting] && booth.status?.problem == nil)
  }

  @Test func `a vote counts as an answer`() {
    var booth = Booth.seated()
    booth.stage.pollAnswers = [:]
    booth.pass(3000)
    booth.promise(Booth.ballot, from: 1)
    booth.promise(Booth.ballot, from: 2, disk: 777)
    booth.pass(3000)
    #expect(booth.states == [.voting, .voting, .cutOff])
  }

  @Test func `a voter counts only with a working disk that holds its seat`() {
    var booth = Booth.seated(size: 5)
    var answers = (0..<5).map { Booth.answer($0) }
    (answers[1].disk, answers[2].disk, answers[3].identity) = (.hung, .failed, 777)
    for seat in 1...3 { booth.report(answers[seat], from: Peer(seat)) }
    #expect(
      booth.states == [.voting, .diskHung, .diskFailed, .noSeat, .voting] && booth.status?.problem == .noMajority)
    // It knows a later round than we do, in which it has got the seat.
    answers[3].round = 6
    booth.report(answers[3], from: Peer(3))
    #expect(booth.states?[3] == .voting && booth.status?.problem == nil)
  }

  @Test(arguments: [DiskHealth.hung, .failed])
  func `a voter begins no ballot until a majority has working disks`(disk: DiskHealth) {
    var booth = Booth()
    for seat in [1, 2] {
      var answer = Booth.answer(seat)
      answer.disk = disk
      booth.report(answer, from: Peer(seat))
    }
    #expect(booth.pass(5500).prepares.isEmpty)
    #expect((booth.report(Booth.answer(2), from: Peer(2)) + booth.pass(30)).prepares.count == 1)
  }

  @Test func `a voter that kept its disk says that disks are lost when two of three come back empty`() {
    var booth = Booth.seated()
    for (seat, problem) in [(1, nil), (2, AgreementProblem.disksLost)] {
      var answer = Booth.answer(seat)
      answer.identity = 777 + UInt64(seat)
      answer.holdsSeat = false
      booth.report(answer, from: Peer(seat))
      #expect(booth.status?.problem == problem)
    }
    #expect(booth.ask(.add(1)).outcomes == [.notApplied(.disksLost)])
    // A voter that is away may come back with its disk.
    booth.bury(Peer(2))
    #expect(booth.status?.problem == .noMajority)
  }

  @Test func `a namesake without the seat does not speak for the voter that has it`() {
    var booth = Booth.seated()
    let namesake = Peer(20, named: "p2")
    var answer = Booth.answer(2)
    (answer.identity, answer.holdsSeat) = (777, false)
    booth.stage.join([namesake])
    booth.report(answer, from: namesake)
    #expect(booth.states?[2] == .voting)
  }

  @Test func `a voter reports the impasse that its proposer has found, until the next commit`() {
    var booth = Booth.seated()
    var answers = [Booth.answer(1), Booth.answer(2)]
    for index in answers.indices { (answers[index].highest, answers[index].impasse) = (Booth.ballot, .belowKnown) }
    booth.report(answers[1], from: Peer(2))
    #expect(booth.status?.problem == nil)
    booth.report(answers[0], from: Peer(1))
    #expect(booth.ask(.add(1)).outcomes == [.notApplied(.belowKnown)])
    booth.hear(.commit(Booth.state(round: 6)), from: 1)
    #expect(booth.status?.problem == nil)
  }

  @Test func `a proposer learns from a poll that it has been replaced`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    var answer = Booth.answer(1)
    answer.highest = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)
    booth.report(answer, from: Peer(1))
    #expect(booth.status?.proposer == "p1" && booth.ask(.add(1)).proposals.isEmpty)
  }
}
