// What a voter promises and stores, when it says so, and whom it listens to.

import Testing

@testable import UnumCore

struct AcceptorTests {
  private let higher = Ballot(counter: 4, seat: 2, random: 0)
  private let next = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 46))
  private let atStart = VoterFixture.record(VoterFixture.disk(0))

  @Test func `a voter votes only for what its disk has synced`() {
    var voting = VoterFixture.seated()
    voting.fixture.syncsAtOnce = false
    let promised = VoterFixture.record(VoterFixture.disk(0), promised: higher)
    let accepted = VoterFixture.record(VoterFixture.disk(0), promised: higher, accepted: higher, next)
    let asked = voting.receive(.prepare(higher), from: 2) + voting.receive(.prepare(higher), from: 2)
    #expect(asked.storedVotes == [promised])
    #expect(asked.votes.isEmpty)
    // It comes while the disk is busy, so the first sync says nothing about it.
    let proposed = voting.receive(.accept(higher, next), from: 2)
    #expect(proposed.storedVotes.isEmpty)
    #expect(proposed.votes.isEmpty)
    #expect(voting.fixture.node.votes == atStart)
    let first = voting.fixture.handle(.stored)
    #expect(first.votes == [promised])
    #expect(first.storedVotes == [accepted])
    let second = voting.fixture.handle(.stored)
    #expect(second.votes == [accepted])
    #expect(second.messages.map(\.to) == [Peer(2).address])
    #expect(second.storedVotes.isEmpty)
  }

  @Test func `a lower ballot is told the promise, and changes nothing`() {
    var voting = VoterFixture.seated()
    let promised = voting.receive(.prepare(higher), from: 2).votes
    #expect(promised.map(\.promised) == [higher])
    for message in [ConsensusMessage.prepare(VoterFixture.ballot), .accept(VoterFixture.ballot, next)] {
      let effects = voting.receive(message, from: 1)
      #expect(effects.votes == promised)
      #expect(effects.storedVotes.isEmpty)
    }
  }

  @Test func `a late round does not replace a newer one, but a higher ballot does`() {
    var voting = VoterFixture.seated()
    voting.receive(.accept(VoterFixture.ballot, VoterFixture.state(round: 7)), from: 1)
    #expect(voting.receive(.accept(VoterFixture.ballot, next), from: 1).votes.map(\.state.round) == [7])
    #expect(
      voting.receive(.accept(higher, next), from: 2).votes == [
        VoterFixture.record(100, promised: higher, accepted: higher, next)
      ])
  }

  @Test func `a stamp is shown when it is committed, not when it is stored`() {
    var voting = VoterFixture.seated()
    let stored = voting.receive(.accept(VoterFixture.ballot, next), from: 1)
    #expect(stored.published.isEmpty)
    #expect(stored.sent.allSatisfy { $0.message.stamp == VoterFixture.stamp })
    #expect(stored.contains(.storeVotes(VoterFixture.record(100, next), VoterFixture.stamp)))
    #expect(voting.receive(.commit(next), from: 1).published == [next.stamp])
  }

  @Test func `the shown stamp goes to the disk with the next round, or by itself when none comes`() {
    var voting = VoterFixture.seated()
    voting.receive(.accept(VoterFixture.ballot, next), from: 1)
    #expect((voting.receive(.commit(next), from: 1) + voting.advance(by: .milliseconds(50))).storedVotes.isEmpty)
    let last = VoterFixture.state(round: 7, stamp: Stamp(generation: 5, value: 47))
    #expect(
      voting.receive(.accept(VoterFixture.ballot, last), from: 1).contains(
        .storeVotes(VoterFixture.record(100, last), next.stamp)))
    #expect((voting.receive(.commit(last), from: 1) + voting.advance(by: .milliseconds(99))).storedVotes.isEmpty)
    #expect(voting.advance(by: .milliseconds(1)).contains(.storeVotes(VoterFixture.record(100, last), last.stamp)))
    #expect(voting.advance(by: .seconds(1)).storedVotes.isEmpty)
  }

  @Test func `a voter whose stored stamp is not committed asks for a round, once its proposer is gone`() {
    var voting = VoterFixture.seated()
    voting.receive(.accept(VoterFixture.ballot, next), from: 1)
    #expect(voting.advance(by: .seconds(5)).batches.isEmpty)
    let effects = voting.leave(Peer(1)) + voting.advance(by: .milliseconds(30))
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter whose disk reports an error votes for nothing new, and refuses its clients`() {
    var voting = VoterFixture.seated()
    voting.fixture.syncsAtOnce = false
    voting.receive(.prepare(higher), from: 2)
    _ = voting.fixture.handle(.storeFailed("no room"))
    #expect(voting.fixture.node.health.state.diskFailure == "no room")
    let later = voting.fixture.handle(.stored) + voting.receive(.accept(higher, next), from: 2)
    #expect(later.votes.isEmpty)
    #expect(later.storedVotes.isEmpty)
    #expect(voting.states?.first == .diskFailed)
    #expect(voting.request(.add(1)).results == [.notReady(.notStoring("no room"))])
  }

  @Test func `a disk that hangs has failed until its sync ends`() {
    var voting = VoterFixture.seated()
    voting.fixture.syncsAtOnce = false
    voting.receive(.prepare(higher), from: 2)
    voting.advance(by: .milliseconds(7999))
    #expect(voting.receive(.poll(nonce: 1), from: 1).pollResponses.map(\.disk) == [.working])
    voting.advance(by: .milliseconds(1))
    #expect(voting.receive(.poll(nonce: 1), from: 1).pollResponses.map(\.disk) == [.hung])
    let reason = "no answer for 30 s"
    voting.advance(by: .seconds(27))
    #expect(voting.fixture.node.health.state.diskFailure == reason)
    #expect(voting.states?.first == .diskHung)
    #expect(voting.request(.add(1)).results == [.notReady(.notStoring(reason))])
    let late = voting.fixture.handle(.stored)
    #expect(late.votes.map(\.promised) == [higher])
    #expect(voting.fixture.node.health.state.diskFailure == nil)
    #expect(voting.fixture.node.state == .ready(.synchronised))
    #expect(voting.states?.first == .voting)
    #expect(voting.receive(.accept(higher, next), from: 2).storedVotes.count == 1)
  }

  // MARK: Whom it listens to

  private var everything: [ConsensusMessage] {
    [
      .prepare(higher), .accept(higher, next), .vote(VoterFixture.record(102, promised: higher)), .commit(next),
      .submit(identity: 7, Batch(id: 1, after: 0, operations: [])), .poll(nonce: 1),
      .pollResponse(VoterFixture.pollResponse(2, next)),
    ]
  }

  @Test func `an unverified peer changes nothing and gets no forwarding token, even with a voter's name or address`() {
    var voting = VoterFixture.seated()
    var forger = Peer(2)
    forger.cookie += 1
    let before = voting.fixture.node.consensus?.voter
    for unverifiedPeer in [Peer(50, named: "p2"), forger] {
      let effects = (everything + [.tokenWanted]).flatMap { voting.receive($0, from: unverifiedPeer) }
      #expect(effects.messages.isEmpty)
      #expect(effects.storedVotes.isEmpty)
      #expect(effects.published.isEmpty)
    }
    #expect(voting.fixture.node.consensus?.voter == before)
  }

  @Test func `a member that does not vote is refused what only voters may say`() {
    var voting = VoterFixture.seated()
    let before = voting.fixture.node.consensus?.voter
    #expect(everything.flatMap { voting.receive($0, from: VoterFixture.follower) }.published.isEmpty)
    #expect(voting.fixture.node.consensus?.voter == before)
    #expect(voting.fixture.node.counters.dropCount(.notMember) == UInt64(everything.count))
  }

  @Test func `another process at a voter's address has no say until we know its name`() {
    var voting = VoterFixture.seated()
    var successor = Peer(2)
    successor.incarnation += 1
    #expect(voting.receive(.prepare(higher), from: successor).storedVotes.isEmpty)
  }

  @Test func `ballots, rounds and generations above the ceiling are refused, and so is what fits other voters`() {
    var voting = VoterFixture.seated()
    let above = voting.fixture.node.context.ceiling.forMembers + 1
    let (tooHigh, noSeat) = (Ballot(counter: above, seat: 2, random: 0), Ballot(counter: 4, seat: 3, random: 0))
    let states = [
      VoterFixture.state(round: above), VoterFixture.state(round: 6, stamp: Stamp(generation: above, value: 0)),
      VoterFixture.state(size: 5),
    ]
    var wrong: [ConsensusMessage] = [tooHigh, noSeat, Ballot(counter: 4, seat: 1, random: 0)].flatMap {
      [.prepare($0), .accept($0, next)]
    }
    wrong += [tooHigh, noSeat].map { .vote(VoterFixture.record(102, promised: $0)) }
    wrong += states.flatMap {
      [.accept(higher, $0), .commit($0), .vote(VoterFixture.record(102, promised: higher, $0))]
    }
    var response = VoterFixture.pollResponse(2)
    response.highestBallot = tooHigh
    let view = VoterView(states: [.voting], proposer: nil)
    wrong += [
      .pollResponse(response), .submit(identity: 102, Batch(id: 1, after: above, operations: [])),
      .token(ForwardingToken(process: 1, expires: .distantFuture), view),
    ]
    let before = voting.fixture.node.consensus?.voter
    for message in wrong { voting.receive(message, from: 2) }
    #expect(voting.fixture.node.consensus?.voter == before)
    #expect(voting.fixture.node.stamp == VoterFixture.stamp)
    #expect(voting.fixture.node.counters.dropCount(.stamp) == UInt64(wrong.count))
  }

  @Test func `a ballot at the ceiling is not the last`() throws {
    var (voting, other) = (VoterFixture.seated(), VoterFixture.seated())
    let ceiling = voting.fixture.node.context.ceiling.forMembers
    voting.receive(.prepare(Ballot(counter: ceiling, seat: 2, random: 0)), from: 2)
    voting.request(.add(1))
    let ballot = Ballot(counter: try voting.takeOver().counter, seat: 2, random: 0)
    other.advance(by: .milliseconds(20))
    #expect(ballot.counter == ceiling + 1)
    #expect(other.receive(.prepare(ballot), from: 2).votes.map(\.promised) == [ballot])
  }
}
