// The acceptor's role: what a voter promises and stores, when it votes, and whose messages it accepts.
//
// The node under test is the voter p0, and `from: 1` means from the voter p1. By default there are three voters, p1
// proposes, and round 5 has committed the value 45 in generation 3.
//
// A *vote* is the voter's synced record, and answers both a prepare and an accept. The *shown* stamp is the one that
// the node serves and gossips.

import Testing

@testable import UnumCore

struct AcceptorTests {
  private let higherBallot = Ballot(counter: 4, seat: 2, random: 0)
  private let nextState = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 46))
  private let ownDisk = VoterFixture.disk(0)

  @Test func `a voter votes only for what its disk has synced`() {
    var voter = VoterFixture.seated()
    voter.fixture.syncsAtOnce = false
    let promised = VoterFixture.record(ownDisk, promised: higherBallot)
    let accepted = VoterFixture.record(ownDisk, promised: higherBallot, accepted: higherBallot, nextState)

    // A prepare and its duplicate start one sync.
    var effects = voter.receive(.prepare(higherBallot), from: 2)
    effects += voter.receive(.prepare(higherBallot), from: 2)
    #expect(effects.storedVotes == [promised])
    #expect(effects.votes.isEmpty)

    // The proposal arrives while the disk is busy, so the first sync does not include it.
    effects = voter.receive(.accept(higherBallot, nextState), from: 2)
    #expect(effects.storedVotes.isEmpty)
    #expect(effects.votes.isEmpty)
    #expect(voter.fixture.node.votes == VoterFixture.record(ownDisk))

    let firstSync = voter.fixture.handle(.stored)
    #expect(firstSync.votes == [promised])
    #expect(firstSync.storedVotes == [accepted])

    let secondSync = voter.fixture.handle(.stored)
    #expect(secondSync.votes == [accepted])
    #expect(secondSync.messages.map(\.to) == [Peer(2).address])
    #expect(secondSync.storedVotes.isEmpty)
  }

  @Test func `a lower ballot gets the current promise in response, and changes nothing`() {
    var voter = VoterFixture.seated()

    let promised = voter.receive(.prepare(higherBallot), from: 2).votes
    #expect(promised.map(\.promised) == [higherBallot])

    for message in [ConsensusMessage.prepare(VoterFixture.ballot), .accept(VoterFixture.ballot, nextState)] {
      let effects = voter.receive(message, from: 1)
      #expect(effects.votes == promised)
      #expect(effects.storedVotes.isEmpty)
    }
  }

  @Test func `a late round does not replace a newer one, but a higher ballot does`() {
    var voter = VoterFixture.seated()
    voter.receive(.accept(VoterFixture.ballot, VoterFixture.state(round: 7)), from: 1)

    var effects = voter.receive(.accept(VoterFixture.ballot, nextState), from: 1)
    #expect(effects.votes.map(\.state.round) == [7])

    effects = voter.receive(.accept(higherBallot, nextState), from: 2)
    #expect(effects.votes == [VoterFixture.record(ownDisk, promised: higherBallot, accepted: higherBallot, nextState)])
  }

  @Test func `a stamp is shown when it is committed, not when it is stored`() {
    var voter = VoterFixture.seated()

    let stored = voter.receive(.accept(VoterFixture.ballot, nextState), from: 1)
    #expect(stored.published.isEmpty)
    #expect(stored.sent.allSatisfy { $0.message.stamp == VoterFixture.stamp })
    // Each sync stores the voter's record together with the shown stamp, which is still the old one.
    #expect(stored.contains(.storeVotes(VoterFixture.record(ownDisk, nextState), VoterFixture.stamp)))

    let effects = voter.receive(.commit(nextState), from: 1)
    #expect(effects.published == [nextState.stamp])
  }

  /// The stamp waits 100 ms for a round.
  @Test func `the shown stamp goes to the disk with the next round, or by itself when none comes`() {
    var voter = VoterFixture.seated()
    voter.receive(.accept(VoterFixture.ballot, nextState), from: 1)

    var effects = voter.receive(.commit(nextState), from: 1)
    effects += voter.advance(by: .milliseconds(50))
    #expect(effects.storedVotes.isEmpty)

    let last = VoterFixture.state(round: 7, stamp: Stamp(generation: 5, value: 47))
    effects = voter.receive(.accept(VoterFixture.ballot, last), from: 1)
    #expect(effects.contains(.storeVotes(VoterFixture.record(ownDisk, last), nextState.stamp)))

    effects = voter.receive(.commit(last), from: 1)
    effects += voter.advance(by: .milliseconds(99))
    #expect(effects.storedVotes.isEmpty)

    effects = voter.advance(by: .milliseconds(1))
    #expect(effects.contains(.storeVotes(VoterFixture.record(ownDisk, last), last.stamp)))

    effects = voter.advance(by: .seconds(1))
    #expect(effects.storedVotes.isEmpty)
  }

  @Test func `a voter whose stored stamp is not committed asks for a round, once its proposer is gone`() {
    var voter = VoterFixture.seated()

    voter.receive(.accept(VoterFixture.ballot, nextState), from: 1)
    var effects = voter.advance(by: .seconds(5))
    #expect(effects.batches.isEmpty)

    // With the proposer gone, the voter takes over within 30 ms.
    effects = voter.receiveGoodbye(from: Peer(1))
    effects += voter.advance(by: .milliseconds(30))
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter whose disk reports an error votes for nothing new, and refuses its clients`() {
    var voter = VoterFixture.seated()
    voter.fixture.syncsAtOnce = false
    voter.receive(.prepare(higherBallot), from: 2)

    _ = voter.fixture.handle(.storeFailed("no room"))
    #expect(voter.fixture.node.health.state.diskFailure == "no room")

    var later = voter.fixture.handle(.stored)
    later += voter.receive(.accept(higherBallot, nextState), from: 2)
    #expect(later.votes.isEmpty)
    #expect(later.storedVotes.isEmpty)
    #expect(voter.states?.first == .diskFailed)

    let effects = voter.request(.add(1))
    #expect(effects.results == [.notReady(.notStoring("no room"))])
  }

  @Test func `a disk that hangs has failed until its sync ends`() {
    var voter = VoterFixture.seated()
    voter.fixture.syncsAtOnce = false
    voter.receive(.prepare(higherBallot), from: 2)
    // A sync counts as hung after 8 seconds.
    voter.advance(by: .milliseconds(7999))

    var effects = voter.receive(.poll(nonce: 1), from: 1)
    #expect(effects.pollResponses.map(\.disk) == [.working])

    voter.advance(by: .milliseconds(1))
    effects = voter.receive(.poll(nonce: 1), from: 1)
    #expect(effects.pollResponses.map(\.disk) == [.hung])

    // By 35 seconds the hang has outlasted the disk timeout, and counts as a failure.
    let reason = "no answer for 30 s"
    voter.advance(by: .seconds(27))
    #expect(voter.fixture.node.health.state.diskFailure == reason)
    #expect(voter.states?.first == .diskHung)

    effects = voter.request(.add(1))
    #expect(effects.results == [.notReady(.notStoring(reason))])

    let late = voter.fixture.handle(.stored)
    #expect(late.votes.map(\.promised) == [higherBallot])
    #expect(voter.fixture.node.health.state.diskFailure == nil)
    #expect(voter.fixture.node.state == .ready(.synchronised))
    #expect(voter.states?.first == .voting)

    effects = voter.receive(.accept(higherBallot, nextState), from: 2)
    #expect(effects.storedVotes.count == 1)
  }

  // MARK: Which messages it accepts

  private var voterOnlyMessages: [ConsensusMessage] {
    [
      .prepare(higherBallot), .accept(higherBallot, nextState),
      .vote(VoterFixture.record(VoterFixture.disk(2), promised: higherBallot)), .commit(nextState),
      .submit(identity: 7, Batch(id: 1, after: 0, operations: [])), .poll(nonce: 1),
      .pollResponse(VoterFixture.pollResponse(seat: 2, nextState)),
    ]
  }

  @Test func `an unverified peer changes nothing and gets no forwarding token, even with a voter's name or address`() {
    var voter = VoterFixture.seated()
    var forger = Peer(2)
    forger.cookie += 1  // The cookie authenticates a member's datagrams.
    let before = voter.fixture.node.consensus?.voter

    for unverifiedPeer in [Peer(50, named: "p2"), forger] {
      let effects = (voterOnlyMessages + [.tokenWanted]).flatMap { voter.receive($0, from: unverifiedPeer) }
      #expect(effects.messages.isEmpty)
      #expect(effects.storedVotes.isEmpty)
      #expect(effects.published.isEmpty)
    }

    #expect(voter.fixture.node.consensus?.voter == before)
  }

  @Test func `a follower's messages are dropped if only voters may send them`() {
    var voter = VoterFixture.seated()
    let before = voter.fixture.node.consensus?.voter

    let effects = voterOnlyMessages.flatMap { voter.receive($0, from: VoterFixture.follower) }

    #expect(effects.published.isEmpty)
    #expect(voter.fixture.node.consensus?.voter == before)
    #expect(voter.fixture.node.counters.dropCount(.notMember) == UInt64(voterOnlyMessages.count))
  }

  @Test func `a new process at a voter's address is ignored until its name is known`() {
    var voter = VoterFixture.seated()
    var successor = Peer(2)
    successor.incarnation += 1

    let effects = voter.receive(.prepare(higherBallot), from: successor)

    #expect(effects.storedVotes.isEmpty)
  }

  /// Messages that the voter in seat 2 of 3 cannot have sent.
  private func invalidMessages(aboveCeiling: UInt64) -> [ConsensusMessage] {
    let disk = VoterFixture.disk(2)
    let tooHigh = Ballot(counter: aboveCeiling, seat: 2, random: 0)
    let ofUnknownSeat = Ballot(counter: 4, seat: 3, random: 0)
    let ofOtherSeat = Ballot(counter: 4, seat: 1, random: 0)
    let invalidStates = [
      VoterFixture.state(round: aboveCeiling),
      VoterFixture.state(round: 6, stamp: Stamp(generation: aboveCeiling, value: 0)),
      VoterFixture.state(size: 5),
    ]
    var response = VoterFixture.pollResponse(seat: 2)
    response.highestBallot = tooHigh
    let viewOfOneVoter = VoterView(states: [.voting], proposer: nil)

    var messages: [ConsensusMessage] = []
    for ballot in [tooHigh, ofUnknownSeat, ofOtherSeat] { messages += [.prepare(ballot), .accept(ballot, nextState)] }
    for ballot in [tooHigh, ofUnknownSeat] { messages.append(.vote(VoterFixture.record(disk, promised: ballot))) }
    for state in invalidStates {
      messages += [
        .accept(higherBallot, state), .commit(state), .vote(VoterFixture.record(disk, promised: higherBallot, state)),
      ]
    }
    return messages + [
      .pollResponse(response),
      .submit(identity: disk, Batch(id: 1, after: aboveCeiling, operations: [])),
      .token(ForwardingToken(process: 1, expires: .distantFuture), viewOfOneVoter),
    ]
  }

  /// The ceiling is the highest generation, round or ballot counter that a node accepts. It follows the wall clock.
  @Test func `a message is dropped if it has a number above the ceiling, or does not match the set of voters`() {
    var voter = VoterFixture.seated()
    let messages = invalidMessages(aboveCeiling: voter.fixture.node.context.ceiling.forMembers + 1)
    let before = voter.fixture.node.consensus?.voter

    for message in messages { voter.receive(message, from: 2) }

    #expect(voter.fixture.node.consensus?.voter == before)
    #expect(voter.fixture.node.stamp == VoterFixture.stamp)
    // All these drops share the counter for invalid stamps.
    #expect(voter.fixture.node.counters.dropCount(.stamp) == UInt64(messages.count))
  }

  @Test func `a ballot at the ceiling can still be outbid`() throws {
    var voter = VoterFixture.seated()
    let ceiling = voter.fixture.node.context.ceiling.forMembers
    voter.receive(.prepare(Ballot(counter: ceiling, seat: 2, random: 0)), from: 2)
    voter.request(.add(1))
    let takeover = try voter.takeOver()
    #expect(takeover.counter == ceiling + 1)

    // Another voter promises such a ballot, because the ceiling rises with the clock.
    var other = VoterFixture.seated()
    other.advance(by: .milliseconds(20))
    let ballot = Ballot(counter: takeover.counter, seat: 2, random: 0)
    let effects = other.receive(.prepare(ballot), from: 2)
    #expect(effects.votes.map(\.promised) == [ballot])
  }
}
