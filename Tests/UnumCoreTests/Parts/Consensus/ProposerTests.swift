// Rounds, bootstrap and reconfiguration, message by message. Random trials seldom find these schedules: most of them
// stand for one of the mistakes in `Tests/Models/README.md`.

import Testing

@testable import UnumCore

struct ProposerTests {
  private let newDisk: UInt64 = 777

  /// A voter that has begun a ballot for this change, and has only its own promise.
  private func preparing(for change: ConsensusOperation.Change = .add(1)) throws -> (VoterFixture, Ballot) {
    var voting = VoterFixture.seated()
    voting.request(change)
    let ballot = try voting.takeOver()
    return (voting, ballot)
  }

  // MARK: Rounds

  @Test func `a write is shown and then completed, once a majority has stored it`() throws {
    var (voting, ballot) = try preparing()
    let promised = voting.promise(ballot, from: 1)
    let state = try #require(promised.proposals.first)
    #expect(state.round == 6)
    #expect(state.stamp == Stamp(generation: 4, value: 46))
    #expect(promised.storedVotes.map(\.state) == [state])
    #expect(promised.results.isEmpty)
    #expect(promised.published.isEmpty)
    let stored = voting.accept(state, in: ballot, from: 2)
    let shown = try #require(stored.firstIndex(of: .publish(state.stamp)))
    #expect(stored[shown...].contains(.complete(RequestID(1), .done(state.stamp))))
    #expect(stored.commits == [state])
    #expect(stored.consensusReports == [.proposing(ballot: 4)])
    #expect(voting.status?.proposer == "p0")
    #expect(voting.status?.ballot == 4)
    #expect(voting.status?.round == 6)
    // It keeps its ballot.
    let again = voting.request(.add(1))
    #expect(again.prepares.isEmpty)
    #expect(again.proposals.map(\.round) == [7])
  }

  @Test func `the proposer's own vote counts only after its own sync`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    voting.fixture.syncsAtOnce = false
    let state = try #require(voting.request(.add(1)).proposals.first)
    #expect(voting.accept(state, in: ballot, from: 1).commits.isEmpty)
    #expect(voting.fixture.handle(.stored).results == [.done(state.stamp)])
  }

  @Test func `the newest state is that of the highest ballot, even if another has a higher round`() throws {
    var (voting, ballot) = try preparing()
    let abandoned = VoterFixture.state(round: 9, stamp: Stamp(generation: 8, value: 1000))
    let proposals = voting.promise(ballot, from: 1, accepted: Ballot(counter: 2, seat: 2, random: 0), abandoned)
      .proposals
    #expect(proposals.map(\.stamp) == [Stamp(generation: 4, value: 46)])
  }

  @Test func `within a ballot the newest state is that of the highest round`() throws {
    var (voting, ballot) = try preparing()
    let proposals = voting.promise(ballot, from: 1, VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 7)))
      .proposals
    #expect(proposals.map(\.stamp) == [Stamp(generation: 5, value: 8)])
  }

  @Test func `votes are counted by disk, not by name`() throws {
    var (voting, ballot) = try preparing()
    #expect(voting.promise(ballot, from: 1, disk: newDisk, .blank).proposals.isEmpty)
    let state = try #require(voting.promise(ballot, from: 2).proposals.first)
    #expect(voting.accept(state, in: ballot, from: 1, disk: newDisk).commits.isEmpty)
    #expect(voting.accept(state, in: ballot, from: 2).commits == [state])
  }

  @Test func `a disk votes once, under however many names`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing(size: 5)
    let state = try #require(voting.request(.add(1)).proposals.first)
    #expect(
      [1, 1, 2].flatMap { voting.accept(state, in: ballot, from: $0, disk: VoterFixture.disk(1)) }.commits.isEmpty)
    #expect(voting.accept(state, in: ballot, from: 2).commits == [state])
  }

  @Test func `responses to an earlier ballot or round do not count`() throws {
    var (voting, ballot) = try preparing()
    #expect(voting.promise(VoterFixture.ballot, from: 1).proposals.isEmpty)
    let first = try #require(voting.promise(ballot, from: 1).proposals.first)
    #expect(voting.promise(ballot, from: 2, VoterFixture.state(round: first.round)).commits.isEmpty)
    voting.accept(first, in: ballot, from: 1)
    #expect(voting.request(.add(1)).proposals.count == 1)
    #expect(voting.accept(first, in: ballot, from: 2).commits.isEmpty)
  }

  @Test func `a read is not served from the promises, nor from the proposer's memory`() throws {
    var (voting, ballot) = try preparing(for: .read)
    let uncommitted = VoterFixture.state(round: 6, stamp: Stamp(generation: 4, value: 7))
    let promised = voting.promise(ballot, from: 1, uncommitted)
    #expect(promised.results.isEmpty)
    #expect(promised.published.isEmpty)
    #expect(
      voting.accept(try #require(promised.proposals.first), in: ballot, from: 1).results == [.done(uncommitted.stamp)])
    let again = voting.request(.read) + voting.request(.set(1), if: .initial)
    #expect(again.results.isEmpty)
    #expect(again.proposals.count == 1)
  }

  @Test func `a batch is applied once, however late it comes again`() throws {
    var (voting, ballot, state) = try VoterFixture.proposing()
    var submitted: [ConsensusMessage] = []
    for id: UInt64 in [1, 2] {
      let message = ConsensusMessage.submit(
        identity: 101, Batch(id: id, after: state.round, operations: [.init(.add(1))]))
      state = try #require(voting.receive(message, from: 1).proposals.first)
      voting.accept(state, in: ballot, from: 1)
      submitted.append(message)
    }
    let again = submitted.flatMap { voting.receive($0, from: 1) }
    #expect(state.stamp.value == 47)
    #expect(again.proposals.isEmpty)
    #expect(again.commits == [state])
  }

  @Test func `a proposer asks again until it has its quorum, and stops at a higher ballot`() throws {
    var (voting, ballot) = try preparing()
    #expect(voting.advance(by: .milliseconds(10)).prepares == [ballot])
    let proposals = voting.promise(ballot, from: 1).proposals
    #expect(voting.advance(by: .milliseconds(10)).proposals == proposals)
    let refused = voting.promise(Ballot(counter: 9, seat: 2, random: 0), from: 1)
    #expect(refused.batches.count == 1)
    #expect(refused.messages.map(\.to) == [Peer(2).address])
    #expect(voting.advance(by: .milliseconds(30)).proposals.isEmpty)
    #expect(voting.status?.proposer == "p2")
  }

  @Test func `the wait before a resend doubles, up to a quarter of a second`() throws {
    var (voting, _) = try preparing()
    let times = (1...900).filter { _ in !voting.advance(by: .milliseconds(1)).prepares.isEmpty }
    #expect(times == [10, 30, 70, 150, 310, 560, 810])
  }

  @Test func `two processes with one name begin different ballots`() throws {
    var (one, other) = (VoterFixture(seed: 1), VoterFixture(seed: 2))
    let (first, second) = (try one.takeOver(), try other.takeOver())
    #expect(first.counter == second.counter)
    #expect(first != second)
  }

  // MARK: Never below what is known

  private let later = VoterFixture.state(round: 15, stamp: Stamp(generation: 13, value: 55))

  @Test func `a majority with an older stamp than the node shows is not built on, until a voter has the newer`() throws
  {
    var voting = VoterFixture.seated()
    voting.gossip(later.stamp)
    voting.request(.add(1))
    let ballot = try voting.takeOver()
    let stuck = voting.promise(ballot, from: 1) + voting.advance(by: .seconds(2))
    #expect(stuck.proposals.isEmpty)
    #expect(stuck.prepares == [ballot])
    #expect(voting.status?.problem == .belowKnown)
    #expect(voting.request(.add(1)).results == [.notApplied(.belowKnown)])
    let state = try #require(voting.promise(ballot, from: 2, later).proposals.first)
    voting.accept(state, in: ballot, from: 2)
    #expect(state.stamp == later.stamp)
    #expect(voting.status?.problem == nil)
  }

  @Test func `a stamp that comes during the promises makes the proposer prepare anew`() throws {
    var (voting, ballot) = try preparing()
    voting.gossip(later.stamp)
    let effects = voting.promise(ballot, from: 1)
    #expect(effects.proposals.isEmpty)
    #expect(effects.prepares.map(\.counter) == [ballot.counter + 1])
    #expect(voting.status?.problem == nil)
  }

  @Test func `a proposer that has come to show a later stamp than its own prepares anew`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    let effects = voting.gossip(later.stamp) + voting.request(.add(1))
    #expect(effects.proposals.isEmpty)
    #expect(effects.prepares.map(\.counter) == [ballot.counter + 1])
  }

  @Test func `a batch that knows of a round that the disks have forgotten is applied once`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    let message = ConsensusMessage.submit(identity: 101, Batch(id: 1, after: 20, operations: [.init(.add(1))]))
    let state = try #require(voting.receive(message, from: 1).proposals.first)
    voting.accept(state, in: ballot, from: 1)
    #expect(state.round == 21)
    #expect(voting.receive(message, from: 1).proposals.isEmpty)
  }

  // MARK: Bootstrap

  @Test func `the bootstrap needs the promises of all, and all must store it`() throws {
    var voting = VoterFixture(.blank)
    let ballot = try voting.takeOver()
    #expect((voting.promise(ballot, from: 1, .blank) + voting.request(.add(1))).proposals.isEmpty)
    let bootstrap = VoterFixture.state(round: 1, stamp: .initial)
    #expect(voting.promise(ballot, from: 2, .blank).proposals == [bootstrap])
    #expect(voting.accept(bootstrap, in: ballot, from: 1).commits.isEmpty)
    #expect(voting.status?.problem == .notBootstrapped)
    let stored = voting.accept(bootstrap, in: ballot, from: 2)
    #expect(stored.commits == [bootstrap])
    #expect(stored.proposals.map(\.stamp) == [Stamp(generation: 1, value: 43)])
  }

  @Test func `a bootstrap that may be unfinished is proposed again as it is, once all its disks have promised`() throws
  {
    let bootstrap = VoterFixture.state(round: 1, stamp: .initial)
    var voting = VoterFixture(bootstrap)
    let ballot = try voting.takeOver()
    #expect(voting.promise(ballot, from: 1, bootstrap).proposals.isEmpty)
    #expect(
      voting.promise(ballot, from: 2, disk: newDisk, .blank).proposals.isEmpty && voting.status?.problem == .disksLost)
    #expect(voting.promise(ballot, from: 2, .blank).proposals == [bootstrap])
  }

  @Test func `empty disks found nothing if gossip shows that something was written`() throws {
    var voting = VoterFixture(.blank)
    voting.gossip(VoterFixture.stamp)
    let ballot = try voting.takeOver()
    let effects = [1, 2].flatMap { voting.promise(ballot, from: $0, .blank) } + voting.advance(by: .seconds(2))
    #expect(effects.proposals.isEmpty)
    #expect(voting.request(.add(1)).results == [.notApplied(.disksLost)])
  }

  @Test func `one disk under two names bootstraps nothing, nor do two members with one name`() throws {
    var voting = VoterFixture(.blank)
    let ballot = try voting.takeOver()
    #expect([1, 2].flatMap { voting.promise(ballot, from: $0, disk: newDisk, .blank) }.proposals.isEmpty)
    let namesake = Peer(20, named: "p1")
    voting.fixture.join([namesake])
    #expect(voting.promise(ballot, from: 1, .blank).proposals.isEmpty)
    #expect(voting.leave(namesake).proposals.map(\.holders) == [[100, 101, newDisk]])
  }

  // MARK: Reconfiguration

  @Test func `a new disk gets its seat in three rounds: one does without the seat, one vacates it, one fills it`()
    throws
  {
    var (voting, ballot, _) = try VoterFixture.proposing()
    var effects = voting.claim(by: Peer(2), disk: newDisk)
    for holders in [[100, 101, 102], [100, 101, Seat.vacant], [100, 101, newDisk]] {
      let state = try #require(effects.proposals.first)
      #expect(state.holders == holders)
      #expect(state.stamp == VoterFixture.stamp)
      // The old disk has no vote in the last two.
      if holders[2] != 102 { #expect(voting.accept(state, in: ballot, from: 2).commits.isEmpty) }
      effects = voting.accept(state, in: ballot, from: 1)
      #expect(effects.commits == [state])
    }
    #expect(effects.proposals.isEmpty)
  }

  @Test func `a seat whose disk was needed for the round after the claim is not vacated`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    let trial = try #require(voting.claim(by: Peer(2), disk: newDisk).proposals.first)
    let effects = voting.accept(trial, in: ballot, from: 2)
    #expect(effects.commits == [trial])
    #expect(effects.proposals.isEmpty)
  }

  @Test func `a seat is not vacated if those that did without it have gone since`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing(size: 5)
    voting.leave(Peer(2))
    var response = VoterFixture.pollResponse(1)
    response.identity = newDisk
    voting.respondToPolls(with: response, from: Peer(1))
    let trial = try #require(voting.claim(by: Peer(1), disk: newDisk).proposals.first)
    voting.accept(trial, in: ballot, from: 3)
    voting.leave(Peer(3))
    let effects = voting.accept(trial, in: ballot, from: 4)
    #expect(effects.commits == [trial])
    #expect(effects.proposals.isEmpty)
  }

  @Test func `a round that began before the claim does not show that the seat can be spared`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    let earlier = try #require(voting.request(.add(1)).proposals.first)
    voting.claim(by: Peer(2), disk: newDisk)
    #expect(voting.accept(earlier, in: ballot, from: 1).proposals.map(\.holders) == [[100, 101, 102]])
  }

  @Test func `no seat changes in a ballot's first round`() throws {
    var (voting, ballot) = try preparing()
    voting.claim(by: Peer(2), disk: newDisk)
    #expect(voting.promise(ballot, from: 1).proposals.map(\.holders) == [[100, 101, 102]])
  }

  @Test func `a round changes one seat at most`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing(size: 5)
    let state = try #require(voting.requestNoOpRound().proposals.first)
    for seat in [3, 4] { voting.claim(by: Peer(seat), disk: newDisk + UInt64(seat)) }
    let trial = try #require([1, 2].flatMap { voting.accept(state, in: ballot, from: $0) }.proposals.first)
    let proposals = [1, 2].flatMap { voting.accept(trial, in: ballot, from: $0) }.proposals
    #expect(proposals.map(\.holders) == [[100, 101, 102, Seat.vacant, 104]])
  }

  @Test func `the operations of a disk without a seat are not applied`() throws {
    var (voting, _, state) = try VoterFixture.proposing()
    let batch = Batch(id: 1, after: state.round, operations: [.init(.add(1))])
    #expect(voting.receive(.submit(identity: newDisk, batch), from: 2).proposals.map(\.stamp) == [VoterFixture.stamp])
  }

  @Test func `no seat goes to a disk that has another`() throws {
    var (voting, _, _) = try VoterFixture.proposing()
    #expect(voting.claim(by: Peer(2), disk: VoterFixture.disk(1)).proposals.isEmpty)
  }

  @Test func `a namesake takes no voter's seat, neither while both live nor after it has left`() throws {
    var (voting, _, _) = try VoterFixture.proposing()
    let namesake = Peer(20, named: "p2")
    voting.fixture.join([namesake])
    #expect(voting.claim(by: namesake, disk: newDisk).proposals.isEmpty)
    #expect(voting.status?.duplicated == ["p2"])
    voting.leave(namesake)
    #expect(voting.claim(by: namesake, disk: newDisk).proposals.isEmpty)
    #expect(voting.status?.duplicated == [])
  }

  /// Nobody could commit such a state, or ever build on it, even if the old disk came back.
  @Test func `no seat is vacated if the others would be too few`() throws {
    var (voting, ballot, _) = try VoterFixture.proposing()
    let trial = try #require(voting.claim(by: Peer(2), disk: newDisk).proposals.first)
    let vacated = try #require(voting.accept(trial, in: ballot, from: 1).proposals.first)
    voting.fixture.join([Peer(20, named: "p2")])
    #expect(voting.accept(vacated, in: ballot, from: 1).proposals.isEmpty)
    #expect(voting.claim(by: Peer(1), disk: newDisk + 1).proposals.isEmpty)
  }
}
