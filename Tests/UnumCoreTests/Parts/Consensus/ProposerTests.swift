// Rounds, bootstrap and reconfiguration, message by message. Random trials seldom find these schedules: most of them
// stand for one of the mistakes in `Tests/Models/README.md`.
//
// The node under test is the voter p0, and `from: 1` means from the voter p1. By default there are three voters, p1
// proposes, and round 5 has committed the value 45 in generation 3.
//
// The ballot of p1 has the counter 3. Each voter's *seat* in the state names the disk whose votes count, and another
// disk can *claim* that seat. The *shown* stamp is the one that the node serves and gossips.

import Testing

@testable import UnumCore

struct ProposerTests {
  // The disks that have held the seats since the bootstrap, and one without a seat.
  private let disk0 = VoterFixture.disk(0)
  private let disk1 = VoterFixture.disk(1)
  private let disk2 = VoterFixture.disk(2)
  private let newDisk = VoterFixture.newDisk

  /// A voter that has begun a ballot for this change, and has only its own promise.
  private func preparing(for change: ConsensusOperation.Change = .add(1)) throws -> (VoterFixture, Ballot) {
    var voter = VoterFixture.seated()
    voter.request(change)
    let ballot = try voter.takeOver()
    return (voter, ballot)
  }

  // MARK: Rounds

  @Test func `a write is shown and then completed, once a majority has stored it`() throws {
    var (voter, ballot) = try preparing()

    let afterPromise = voter.receivePromise(ballot, from: 1)
    let state = try #require(afterPromise.proposals.first)
    #expect(state.round == 6)
    #expect(state.stamp == Stamp(generation: 4, value: 46))
    #expect(afterPromise.storedVotes.map(\.state) == [state])
    #expect(afterPromise.results.isEmpty)
    #expect(afterPromise.published.isEmpty)

    let afterAccept = voter.receiveAccepted(state, in: ballot, from: 2)
    let publishIndex = try #require(afterAccept.firstIndex(of: .publish(state.stamp)))
    #expect(afterAccept[publishIndex...].contains(.complete(RequestID(1), .done(state.stamp))))
    #expect(afterAccept.commits == [state])
    #expect(afterAccept.consensusReports == [.proposing(ballot: 4)])
    #expect(voter.status?.proposer == "p0")
    #expect(voter.status?.ballot == 4)
    #expect(voter.status?.round == 6)

    // The proposer keeps its ballot for the next write.
    let again = voter.request(.add(1))
    #expect(again.prepares.isEmpty)
    #expect(again.proposals.map(\.round) == [7])
  }

  @Test func `the proposer's own vote counts only after its own sync`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    voter.fixture.syncsAtOnce = false
    let state = try #require(voter.request(.add(1)).proposals.first)

    var effects = voter.receiveAccepted(state, in: ballot, from: 1)
    #expect(effects.commits.isEmpty)

    effects = voter.fixture.handle(.stored)
    #expect(effects.results == [.done(state.stamp)])
  }

  @Test func `the newest state is that of the highest ballot, even if another has a higher round`() throws {
    var (voter, ballot) = try preparing()
    let abandoned = VoterFixture.state(round: 9, stamp: Stamp(generation: 8, value: 1000))
    let lowerBallot = Ballot(counter: 2, seat: 2, random: 0)

    let proposals = voter.receivePromise(ballot, from: 1, accepted: lowerBallot, abandoned).proposals

    // The addition builds on our own state, with the value 45.
    #expect(proposals.map(\.stamp) == [Stamp(generation: 4, value: 46)])
  }

  @Test func `within a ballot the newest state is that of the highest round`() throws {
    var (voter, ballot) = try preparing()
    let newer = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 7))

    let proposals = voter.receivePromise(ballot, from: 1, newer).proposals

    #expect(proposals.map(\.stamp) == [Stamp(generation: 5, value: 8)])
  }

  @Test func `votes are counted by disk, not by name`() throws {
    var (voter, ballot) = try preparing()

    var effects = voter.receivePromise(ballot, from: 1, disk: newDisk, .blank)
    #expect(effects.proposals.isEmpty)

    let state = try #require(voter.receivePromise(ballot, from: 2).proposals.first)
    effects = voter.receiveAccepted(state, in: ballot, from: 1, disk: newDisk)
    #expect(effects.commits.isEmpty)

    effects = voter.receiveAccepted(state, in: ballot, from: 2)
    #expect(effects.commits == [state])
  }

  @Test func `a disk votes once, under however many names`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing(size: 5)
    let state = try #require(voter.request(.add(1)).proposals.first)

    var effects = [1, 1, 2].flatMap { seat in voter.receiveAccepted(state, in: ballot, from: seat, disk: disk1) }
    #expect(effects.commits.isEmpty)

    effects = voter.receiveAccepted(state, in: ballot, from: 2)
    #expect(effects.commits == [state])
  }

  @Test func `responses to an earlier ballot or round do not count`() throws {
    var (voter, ballot) = try preparing()

    // A promise for an earlier ballot.
    var effects = voter.receivePromise(VoterFixture.ballot, from: 1)
    #expect(effects.proposals.isEmpty)

    // A vote for the right round, but accepted in an earlier ballot.
    let first = try #require(voter.receivePromise(ballot, from: 1).proposals.first)
    effects = voter.receivePromise(ballot, from: 2, VoterFixture.state(round: first.round))
    #expect(effects.commits.isEmpty)

    // A vote for the first round that arrives during the second.
    voter.receiveAccepted(first, in: ballot, from: 1)
    effects = voter.request(.add(1))
    #expect(effects.proposals.count == 1)

    effects = voter.receiveAccepted(first, in: ballot, from: 2)
    #expect(effects.commits.isEmpty)
  }

  @Test func `a read is not served from the promises, nor from the proposer's memory`() throws {
    var (voter, ballot) = try preparing(for: .read)
    let uncommitted = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 7))

    let afterPromise = voter.receivePromise(ballot, from: 1, uncommitted)
    #expect(afterPromise.results.isEmpty)
    #expect(afterPromise.published.isEmpty)

    let proposal = try #require(afterPromise.proposals.first)
    let effects = voter.receiveAccepted(proposal, in: ballot, from: 1)
    #expect(effects.results == [.done(uncommitted.stamp)])

    // Neither a further read nor a write whose condition fails gets its result without the other voters.
    var again = voter.request(.read)
    again += voter.request(.set(1), if: .initial)
    #expect(again.results.isEmpty)
    #expect(again.proposals.count == 1)
  }

  @Test func `a batch is applied once, however late it comes again`() throws {
    var (voter, ballot, state) = try VoterFixture.proposing()
    var submitted: [ConsensusMessage] = []
    for id: UInt64 in [1, 2] {
      let message = ConsensusMessage.submit(
        identity: disk1, Batch(id: id, after: state.round, operations: [.init(.add(1))]))
      state = try #require(voter.receive(message, from: 1).proposals.first)
      voter.receiveAccepted(state, in: ballot, from: 1)
      submitted.append(message)
    }

    let again = submitted.flatMap { voter.receive($0, from: 1) }

    #expect(state.stamp.value == VoterFixture.stamp.value + 2)
    #expect(again.proposals.isEmpty)
    #expect(again.commits == [state])
  }

  @Test func `a proposer asks again until it has its quorum, and stops at a higher ballot`() throws {
    var (voter, ballot) = try preparing()

    // The first resend comes after 10 ms.
    var effects = voter.advance(by: .milliseconds(10))
    #expect(effects.prepares == [ballot])

    let proposals = voter.receivePromise(ballot, from: 1).proposals
    effects = voter.advance(by: .milliseconds(10))
    #expect(effects.proposals == proposals)

    // p1 has promised a higher ballot of p2, so the batch goes to p2.
    let refused = voter.receivePromise(Ballot(counter: 9, seat: 2, random: 0), from: 1)
    #expect(refused.batches.count == 1)
    #expect(refused.messages.map(\.to) == [Peer(2).address])

    effects = voter.advance(by: .milliseconds(30))
    #expect(effects.proposals.isEmpty)
    #expect(voter.status?.proposer == "p2")
  }

  @Test func `the wait before a resend doubles, up to a quarter of a second`() throws {
    var (voter, _) = try preparing()
    var resendTimes: [Int] = []

    for millisecond in 1...900 {
      let effects = voter.advance(by: .milliseconds(1))
      if !effects.prepares.isEmpty { resendTimes.append(millisecond) }
    }

    #expect(resendTimes == [10, 30, 70, 150, 310, 560, 810])
  }

  @Test func `two processes with one name begin different ballots`() throws {
    var one = VoterFixture(seed: 1)
    var other = VoterFixture(seed: 2)
    let first = try one.takeOver()
    let second = try other.takeOver()

    #expect(first.counter == second.counter)
    #expect(first != second)
  }

  // MARK: Never proposing below the shown stamp

  private let later = VoterFixture.state(round: 15, stamp: Stamp(generation: 13, value: 55))

  @Test func `if the majority is behind the shown stamp, the proposer waits for a voter that has it`() throws {
    var voter = VoterFixture.seated()
    voter.receiveGossip(later.stamp)
    voter.request(.add(1))
    let ballot = try voter.takeOver()

    var stuck = voter.receivePromise(ballot, from: 1)
    stuck += voter.advance(by: .seconds(2))
    #expect(stuck.proposals.isEmpty)
    #expect(stuck.prepares == [ballot])
    #expect(voter.status?.problem == .belowKnown)

    let effects = voter.request(.add(1))
    #expect(effects.results == [.notApplied(.belowKnown)])

    let state = try #require(voter.receivePromise(ballot, from: 2, later).proposals.first)
    voter.receiveAccepted(state, in: ballot, from: 2)
    #expect(state.stamp == later.stamp, "neither addition was applied")
    #expect(voter.status?.problem == nil)
  }

  @Test func `a stamp that comes during the promises makes the proposer prepare anew`() throws {
    var (voter, ballot) = try preparing()
    voter.receiveGossip(later.stamp)

    let effects = voter.receivePromise(ballot, from: 1)

    #expect(effects.proposals.isEmpty)
    #expect(effects.prepares.map(\.counter) == [ballot.counter + 1])
    #expect(voter.status?.problem == nil)
  }

  @Test func `a proposer prepares anew when gossip brings a later stamp than its own`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()

    var effects = voter.receiveGossip(later.stamp)
    effects += voter.request(.add(1))

    #expect(effects.proposals.isEmpty)
    #expect(effects.prepares.map(\.counter) == [ballot.counter + 1])
  }

  @Test func `a batch that follows a later round than the disks have is applied once`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    let message = ConsensusMessage.submit(identity: disk1, Batch(id: 1, after: 20, operations: [.init(.add(1))]))
    let state = try #require(voter.receive(message, from: 1).proposals.first)

    voter.receiveAccepted(state, in: ballot, from: 1)
    #expect(state.round == 21)

    let effects = voter.receive(message, from: 1)
    #expect(effects.proposals.isEmpty)
  }

  // MARK: Bootstrap

  /// The bootstrap is round 1, which gives each disk its seat.
  @Test func `the bootstrap needs the promises of all, and all must store it`() throws {
    var voter = VoterFixture(.blank)
    let ballot = try voter.takeOver()

    var effects = voter.receivePromise(ballot, from: 1, .blank)
    effects += voter.request(.add(1))
    #expect(effects.proposals.isEmpty)

    let bootstrap = VoterFixture.state(round: 1, stamp: .initial)
    effects = voter.receivePromise(ballot, from: 2, .blank)
    #expect(effects.proposals == [bootstrap])

    effects = voter.receiveAccepted(bootstrap, in: ballot, from: 1)
    #expect(effects.commits.isEmpty)
    #expect(voter.status?.problem == .notBootstrapped)

    let afterAccept = voter.receiveAccepted(bootstrap, in: ballot, from: 2)
    #expect(afterAccept.commits == [bootstrap])
    // The addition that has waited goes on top of the initial value, 42.
    #expect(afterAccept.proposals.map(\.stamp) == [Stamp(generation: 1, value: 43)])
  }

  @Test func `a bootstrap that may be unfinished is proposed again as it is, once all its disks have promised`() throws
  {
    let bootstrap = VoterFixture.state(round: 1, stamp: .initial)
    var voter = VoterFixture(bootstrap)
    let ballot = try voter.takeOver()

    var effects = voter.receivePromise(ballot, from: 1, bootstrap)
    #expect(effects.proposals.isEmpty)

    effects = voter.receivePromise(ballot, from: 2, disk: newDisk, .blank)
    #expect(effects.proposals.isEmpty)
    #expect(voter.status?.problem == .disksLost)

    effects = voter.receivePromise(ballot, from: 2, .blank)
    #expect(effects.proposals == [bootstrap])
  }

  @Test func `empty disks do not bootstrap if gossip shows that something was written`() throws {
    var voter = VoterFixture(.blank)
    voter.receiveGossip(VoterFixture.stamp)
    let ballot = try voter.takeOver()

    var effects = voter.receivePromise(ballot, from: 1, .blank)
    effects += voter.receivePromise(ballot, from: 2, .blank)
    effects += voter.advance(by: .seconds(2))
    #expect(effects.proposals.isEmpty)

    effects = voter.request(.add(1))
    #expect(effects.results == [.notApplied(.disksLost)])
  }

  @Test func `one disk under two names bootstraps nothing, nor do two members with one name`() throws {
    var voter = VoterFixture(.blank)
    let ballot = try voter.takeOver()

    var effects = voter.receivePromise(ballot, from: 1, disk: newDisk, .blank)
    effects += voter.receivePromise(ballot, from: 2, disk: newDisk, .blank)
    #expect(effects.proposals.isEmpty)

    // Now the disks differ, but two members are named p1.
    let namesake = Peer(20, named: "p1")
    voter.fixture.join([namesake])
    effects = voter.receivePromise(ballot, from: 1, .blank)
    #expect(effects.proposals.isEmpty)

    effects = voter.receiveGoodbye(from: namesake)
    #expect(effects.proposals.map(\.holders) == [[disk0, disk1, newDisk]])
  }

  // MARK: Reconfiguration

  /// The trial round shows that a majority works without the seat. The second round vacates it, and the third fills it.
  @Test func `a new disk gets its seat in three rounds`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    var effects = voter.receiveClaim(from: Peer(2), disk: newDisk)
    for holder in [disk2, Seat.vacant, newDisk] {
      let state = try #require(effects.proposals.first)
      #expect(state.holders == [disk0, disk1, holder])
      #expect(state.stamp == VoterFixture.stamp)

      // After the trial round, the old disk's vote no longer counts.
      if holder != disk2 {
        let afterOldDiskVote = voter.receiveAccepted(state, in: ballot, from: 2)
        #expect(afterOldDiskVote.commits.isEmpty)
      }
      effects = voter.receiveAccepted(state, in: ballot, from: 1)
      #expect(effects.commits == [state])
    }

    #expect(effects.proposals.isEmpty)
  }

  @Test func `a seat is not vacated if the trial round needed the vote of its old disk`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    let trial = try #require(voter.receiveClaim(from: Peer(2), disk: newDisk).proposals.first)

    let effects = voter.receiveAccepted(trial, in: ballot, from: 2)

    #expect(effects.commits == [trial])
    #expect(effects.proposals.isEmpty)
  }

  @Test func `a seat is not vacated if a voter of the trial round's majority has left since`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing(size: 5)
    // p2 has left and p1 has a new disk, so the trial round's majority is p0, p3 and p4.
    voter.receiveGoodbye(from: Peer(2))
    var response = VoterFixture.pollResponse(seat: 1)
    response.identity = newDisk
    voter.respondToPolls(with: response, from: Peer(1))
    let trial = try #require(voter.receiveClaim(from: Peer(1), disk: newDisk).proposals.first)
    voter.receiveAccepted(trial, in: ballot, from: 3)
    voter.receiveGoodbye(from: Peer(3))

    let effects = voter.receiveAccepted(trial, in: ballot, from: 4)

    #expect(effects.commits == [trial])
    #expect(effects.proposals.isEmpty)
  }

  @Test func `a round that began before the claim does not count as its trial round`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    let earlier = try #require(voter.request(.add(1)).proposals.first)
    voter.receiveClaim(from: Peer(2), disk: newDisk)

    let effects = voter.receiveAccepted(earlier, in: ballot, from: 1)

    #expect(effects.proposals.map(\.holders) == [[disk0, disk1, disk2]])
  }

  @Test func `no seat changes in a ballot's first round`() throws {
    var (voter, ballot) = try preparing()
    voter.receiveClaim(from: Peer(2), disk: newDisk)

    let effects = voter.receivePromise(ballot, from: 1)

    #expect(effects.proposals.map(\.holders) == [[disk0, disk1, disk2]])
  }

  @Test func `a round changes one seat at most`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing(size: 5)
    // Two claims arrive during a round. Then p1 and p2 accept that round, and the trial round.
    let state = try #require(voter.requestNoOpRound().proposals.first)
    for seat in [3, 4] { voter.receiveClaim(from: Peer(seat), disk: newDisk + UInt64(seat)) }

    var effects = [1, 2].flatMap { voter.receiveAccepted(state, in: ballot, from: $0) }
    let trial = try #require(effects.proposals.first)
    effects = [1, 2].flatMap { voter.receiveAccepted(trial, in: ballot, from: $0) }

    #expect(effects.proposals.map(\.holders) == [[disk0, disk1, disk2, Seat.vacant, VoterFixture.disk(4)]])
  }

  @Test func `the operations of a disk without a seat are not applied`() throws {
    var (voter, _, state) = try VoterFixture.proposing()
    let batch = Batch(id: 1, after: state.round, operations: [.init(.add(1))])

    let effects = voter.receive(.submit(identity: newDisk, batch), from: 2)

    #expect(effects.proposals.map(\.stamp) == [VoterFixture.stamp])
  }

  @Test func `no seat goes to a disk that has another`() throws {
    var (voter, _, _) = try VoterFixture.proposing()

    let effects = voter.receiveClaim(from: Peer(2), disk: disk1)

    #expect(effects.proposals.isEmpty)
  }

  @Test func `a namesake takes no voter's seat, neither while both live nor after it has left`() throws {
    var (voter, _, _) = try VoterFixture.proposing()
    let namesake = Peer(20, named: "p2")
    voter.fixture.join([namesake])

    var effects = voter.receiveClaim(from: namesake, disk: newDisk)
    #expect(effects.proposals.isEmpty)
    #expect(voter.status?.duplicated == ["p2"])

    voter.receiveGoodbye(from: namesake)
    effects = voter.receiveClaim(from: namesake, disk: newDisk)
    #expect(effects.proposals.isEmpty)
    #expect(voter.status?.duplicated == [])
  }

  /// Nobody could commit such a state, or ever build on it, even if the old disk came back.
  @Test func `no seat is vacated if the others would be too few`() throws {
    var (voter, ballot, _) = try VoterFixture.proposing()
    let trial = try #require(voter.receiveClaim(from: Peer(2), disk: newDisk).proposals.first)
    let vacated = try #require(voter.receiveAccepted(trial, in: ballot, from: 1).proposals.first)

    // A second member with the name p2 keeps that seat vacant.
    voter.fixture.join([Peer(20, named: "p2")])
    var effects = voter.receiveAccepted(vacated, in: ballot, from: 1)
    #expect(effects.proposals.isEmpty)

    effects = voter.receiveClaim(from: Peer(1), disk: newDisk + 1)
    #expect(effects.proposals.isEmpty)
  }
}
