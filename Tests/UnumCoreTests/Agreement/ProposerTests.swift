// Rounds, bootstrap and reconfiguration, message by message. Random trials seldom find these schedules: most of them
// stand for one of the mistakes in `Tests/Models/README.md`.

import Testing

@testable import UnumCore

@Suite struct ProposerTests {
  private let newDisk: UInt64 = 777

  /// A voter that has begun a ballot for this change, and has only its own promise.
  private func preparing(for change: AgreedOperation.Change = .add(1)) throws -> (Booth, Ballot) {
    var booth = Booth.seated()
    booth.ask(change)
    let ballot = try booth.takeOver()
    return (booth, ballot)
  }

  // MARK: Rounds

  @Test func `a write is shown and then answered, once a majority has stored it`() throws {
    var (booth, ballot) = try preparing()
    let promised = booth.promise(ballot, from: 1)
    let state = try #require(promised.proposals.first)
    #expect(state.round == 6 && state.stamp == Stamp(generation: 4, value: 46))
    #expect(promised.storedVotes.map(\.state) == [state] && promised.answers.isEmpty && promised.published.isEmpty)
    let stored = booth.store(state, in: ballot, from: 2)
    let shown = try #require(stored.firstIndex(of: .publish(state.stamp)))
    #expect(stored[shown...].contains(.answer(RequestID(1), .agreed(.done(state.stamp)))))
    #expect(stored.commits == [state] && stored.agreementReports == [.proposing(ballot: 4)])
    #expect(booth.status?.proposer == "p0" && booth.status?.ballot == 4 && booth.status?.round == 6)
    // It keeps its ballot.
    let again = booth.ask(.add(1))
    #expect(again.prepares.isEmpty && again.proposals.map(\.round) == [7])
  }

  @Test func `the proposer's own vote counts only after its own sync`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    booth.stage.syncsAtOnce = false
    let state = try #require(booth.ask(.add(1)).proposals.first)
    #expect(booth.store(state, in: ballot, from: 1).commits.isEmpty)
    #expect(booth.stage.handle(.stored).outcomes == [.done(state.stamp)])
  }

  @Test func `the newest state is that of the highest ballot, even if another has a higher round`() throws {
    var (booth, ballot) = try preparing()
    let abandoned = Booth.state(round: 9, stamp: Stamp(generation: 8, value: 1000))
    let proposals = booth.promise(ballot, from: 1, accepted: Ballot(counter: 2, seat: 2, random: 0), abandoned)
      .proposals
    #expect(proposals.map(\.stamp) == [Stamp(generation: 4, value: 46)])
  }

  @Test func `within a ballot the newest state is that of the highest round`() throws {
    var (booth, ballot) = try preparing()
    let proposals = booth.promise(ballot, from: 1, Booth.state(round: 6, stamp: Stamp(generation: 4, value: 7)))
      .proposals
    #expect(proposals.map(\.stamp) == [Stamp(generation: 5, value: 8)])
  }

  @Test func `votes are counted by disk, not by name`() throws {
    var (booth, ballot) = try preparing()
    #expect(booth.promise(ballot, from: 1, disk: newDisk, .blank).proposals.isEmpty)
    let state = try #require(booth.promise(ballot, from: 2).proposals.first)
    #expect(booth.store(state, in: ballot, from: 1, disk: newDisk).commits.isEmpty)
    #expect(booth.store(state, in: ballot, from: 2).commits == [state])
  }

  @Test func `a disk votes once, under however many names`() throws {
    var (booth, ballot, _) = try Booth.proposing(size: 5)
    let state = try #require(booth.ask(.add(1)).proposals.first)
    #expect([1, 1, 2].flatMap { booth.store(state, in: ballot, from: $0, disk: Booth.disk(1)) }.commits.isEmpty)
    #expect(booth.store(state, in: ballot, from: 2).commits == [state])
  }

  @Test func `answers to an earlier ballot or round do not count`() throws {
    var (booth, ballot) = try preparing()
    #expect(booth.promise(Booth.ballot, from: 1).proposals.isEmpty)
    let first = try #require(booth.promise(ballot, from: 1).proposals.first)
    #expect(booth.promise(ballot, from: 2, Booth.state(round: first.round)).commits.isEmpty)
    booth.store(first, in: ballot, from: 1)
    #expect(booth.ask(.add(1)).proposals.count == 1 && booth.store(first, in: ballot, from: 2).commits.isEmpty)
  }

  @Test func `a read is not answered from the promises, nor from the proposer's memory`() throws {
    var (booth, ballot) = try preparing(for: .read)
    let uncommitted = Booth.state(round: 6, stamp: Stamp(generation: 4, value: 7))
    let promised = booth.promise(ballot, from: 1, uncommitted)
    #expect(promised.answers.isEmpty && promised.published.isEmpty)
    #expect(
      booth.store(try #require(promised.proposals.first), in: ballot, from: 1).outcomes == [.done(uncommitted.stamp)])
    let again = booth.ask(.read) + booth.ask(.set(1), if: .initial)
    #expect(again.answers.isEmpty && again.proposals.count == 1)
  }

  @Test func `a batch is applied once, however late it comes again`() throws {
    var (booth, ballot, state) = try Booth.proposing()
    var submitted: [AgreementMessage] = []
    for id: UInt64 in [1, 2] {
      let message = AgreementMessage.submit(
        identity: 101, Batch(id: id, after: state.round, operations: [.init(.add(1))]))
      state = try #require(booth.hear(message, from: 1).proposals.first)
      booth.store(state, in: ballot, from: 1)
      submitted.append(message)
    }
    let again = submitted.flatMap { booth.hear($0, from: 1) }
    #expect(state.stamp.value == 47 && again.proposals.isEmpty && again.commits == [state])
  }

  @Test func `a proposer asks again until it has its quorum, and stops at a higher ballot`() throws {
    var (booth, ballot) = try preparing()
    #expect(booth.pass(10).prepares == [ballot])
    let proposals = booth.promise(ballot, from: 1).proposals
    #expect(booth.pass(10).proposals == proposals)
    let refused = booth.promise(Ballot(counter: 9, seat: 2, random: 0), from: 1)
    #expect(refused.batches.count == 1 && refused.letters.map(\.to) == [Peer(2).address])
    #expect(booth.pass(30).proposals.isEmpty && booth.status?.proposer == "p2")
  }

  @Test func `two processes with one name begin different ballots`() throws {
    var (one, other) = (Booth(seed: 1), Booth(seed: 2))
    let (first, second) = (try one.takeOver(), try other.takeOver())
    #expect(first.counter == second.counter && first != second)
  }

  // MARK: Never below what is known

  private let later = Booth.state(round: 15, stamp: Stamp(generation: 13, value: 55))

  @Test func `a majority with an older stamp than the node shows is not built on, until a voter has the newer`() throws
  {
    var booth = Booth.seated()
    booth.gossip(later.stamp)
    booth.ask(.add(1))
    let ballot = try booth.takeOver()
    let stuck = booth.promise(ballot, from: 1) + booth.pass(2000)
    #expect(stuck.proposals.isEmpty && stuck.prepares == [ballot] && booth.status?.problem == .belowKnown)
    #expect(booth.ask(.add(1)).outcomes == [.notApplied(.belowKnown)])
    let state = try #require(booth.promise(ballot, from: 2, later).proposals.first)
    booth.store(state, in: ballot, from: 2)
    #expect(state.stamp == later.stamp && booth.status?.problem == nil)
  }

  @Test func `a stamp that comes during the promises makes the proposer prepare anew`() throws {
    var (booth, ballot) = try preparing()
    booth.gossip(later.stamp)
    let effects = booth.promise(ballot, from: 1)
    #expect(effects.proposals.isEmpty && effects.prepares.map(\.counter) == [ballot.counter + 1])
    #expect(booth.status?.problem == nil)
  }

  @Test func `a proposer that has come to show a later stamp than its own prepares anew`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    let effects = booth.gossip(later.stamp) + booth.ask(.add(1))
    #expect(effects.proposals.isEmpty && effects.prepares.map(\.counter) == [ballot.counter + 1])
  }

  @Test func `a batch that knows of a round that the disks have forgotten is applied once`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    let message = AgreementMessage.submit(identity: 101, Batch(id: 1, after: 20, operations: [.init(.add(1))]))
    let state = try #require(booth.hear(message, from: 1).proposals.first)
    booth.store(state, in: ballot, from: 1)
    #expect(state.round == 21 && booth.hear(message, from: 1).proposals.isEmpty)
  }

  // MARK: Bootstrap

  @Test func `the bootstrap needs the promises of all, and all must store it`() throws {
    var booth = Booth(.blank)
    let ballot = try booth.takeOver()
    #expect((booth.promise(ballot, from: 1, .blank) + booth.ask(.add(1))).proposals.isEmpty)
    let bootstrap = Booth.state(round: 1, stamp: .initial)
    #expect(booth.promise(ballot, from: 2, .blank).proposals == [bootstrap])
    #expect(booth.store(bootstrap, in: ballot, from: 1).commits.isEmpty && booth.status?.problem == .notBootstrapped)
    let stored = booth.store(bootstrap, in: ballot, from: 2)
    #expect(stored.commits == [bootstrap] && stored.proposals.map(\.stamp) == [Stamp(generation: 1, value: 43)])
  }

  @Test func `a bootstrap that may be unfinished is proposed again as it is, once all its disks have promised`() throws
  {
    let bootstrap = Booth.state(round: 1, stamp: .initial)
    var booth = Booth(bootstrap)
    let ballot = try booth.takeOver()
    #expect(booth.promise(ballot, from: 1, bootstrap).proposals.isEmpty)
    #expect(
      booth.promise(ballot, from: 2, disk: newDisk, .blank).proposals.isEmpty && booth.status?.problem == .disksLost)
    #expect(booth.promise(ballot, from: 2, .blank).proposals == [bootstrap])
  }

  @Test func `empty disks found nothing if gossip shows that something was written`() throws {
    var booth = Booth(.blank)
    booth.gossip(Booth.stamp)
    let ballot = try booth.takeOver()
    let effects = [1, 2].flatMap { booth.promise(ballot, from: $0, .blank) } + booth.pass(2000)
    #expect(effects.proposals.isEmpty && booth.ask(.add(1)).outcomes == [.notApplied(.disksLost)])
  }

  @Test func `one disk under two names bootstraps nothing, nor do two members with one name`() throws {
    var booth = Booth(.blank)
    let ballot = try booth.takeOver()
    #expect([1, 2].flatMap { booth.promise(ballot, from: $0, disk: newDisk, .blank) }.proposals.isEmpty)
    let namesake = Peer(20, named: "p1")
    booth.stage.join([namesake])
    #expect(booth.promise(ballot, from: 1, .blank).proposals.isEmpty)
    #expect(booth.bury(namesake).proposals.map(\.holders) == [[100, 101, newDisk]])
  }

  // MARK: Reconfiguration

  @Test func `a new disk gets its seat in three rounds: one does without the seat, one vacates it, one fills it`()
    throws
  {
    var (booth, ballot, _) = try Booth.proposing()
    var effects = booth.claim(by: Peer(2), disk: newDisk)
    for holders in [[100, 101, 102], [100, 101, Seat.vacant], [100, 101, newDisk]] {
      let state = try #require(effects.proposals.first)
      #expect(state.holders == holders && state.stamp == Booth.stamp)
      // The old disk has no vote in the last two.
      if holders[2] != 102 { #expect(booth.store(state, in: ballot, from: 2).commits.isEmpty) }
      effects = booth.store(state, in: ballot, from: 1)
      #expect(effects.commits == [state])
    }
    #expect(effects.proposals.isEmpty)
  }

  @Test func `a seat whose disk was needed for the round after the claim is not vacated`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    let trial = try #require(booth.claim(by: Peer(2), disk: newDisk).proposals.first)
    let effects = booth.store(trial, in: ballot, from: 2)
    #expect(effects.commits == [trial] && effects.proposals.isEmpty)
  }

  @Test func `a seat is not vacated if those that did without it have gone since`() throws {
    var (booth, ballot, _) = try Booth.proposing(size: 5)
    booth.bury(Peer(2))
    var answer = Booth.answer(1)
    answer.identity = newDisk
    booth.report(answer, from: Peer(1))
    let trial = try #require(booth.claim(by: Peer(1), disk: newDisk).proposals.first)
    booth.store(trial, in: ballot, from: 3)
    booth.bury(Peer(3))
    let effects = booth.store(trial, in: ballot, from: 4)
    #expect(effects.commits == [trial] && effects.proposals.isEmpty)
  }

  @Test func `a round that began before the claim does not show that the seat can be spared`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    let earlier = try #require(booth.ask(.add(1)).proposals.first)
    booth.claim(by: Peer(2), disk: newDisk)
    #expect(booth.store(earlier, in: ballot, from: 1).proposals.map(\.holders) == [[100, 101, 102]])
  }

  @Test func `no seat changes in a ballot's first round`() throws {
    var (booth, ballot) = try preparing()
    booth.claim(by: Peer(2), disk: newDisk)
    #expect(booth.promise(ballot, from: 1).proposals.map(\.holders) == [[100, 101, 102]])
  }

  @Test func `a round changes one seat at most`() throws {
    var (booth, ballot, _) = try Booth.proposing(size: 5)
    let state = try #require(booth.askForRound().proposals.first)
    for seat in [3, 4] { booth.claim(by: Peer(seat), disk: newDisk + UInt64(seat)) }
    let trial = try #require([1, 2].flatMap { booth.store(state, in: ballot, from: $0) }.proposals.first)
    let proposals = [1, 2].flatMap { booth.store(trial, in: ballot, from: $0) }.proposals
    #expect(proposals.map(\.holders) == [[100, 101, 102, Seat.vacant, 104]])
  }

  @Test func `the operations of a disk without a seat are not applied`() throws {
    var (booth, _, state) = try Booth.proposing()
    let batch = Batch(id: 1, after: state.round, operations: [.init(.add(1))])
    #expect(booth.hear(.submit(identity: newDisk, batch), from: 2).proposals.map(\.stamp) == [Booth.stamp])
  }

  @Test func `no seat goes to a disk that has another`() throws {
    var (booth, _, _) = try Booth.proposing()
    #expect(booth.claim(by: Peer(2), disk: Booth.disk(1)).proposals.isEmpty)
  }

  @Test func `a namesake takes no voter's seat, neither while both live nor after it has left`() throws {
    var (booth, _, _) = try Booth.proposing()
    let namesake = Peer(20, named: "p2")
    booth.stage.join([namesake])
    #expect(booth.claim(by: namesake, disk: newDisk).proposals.isEmpty && booth.status?.duplicated == ["p2"])
    booth.bury(namesake)
    #expect(booth.claim(by: namesake, disk: newDisk).proposals.isEmpty && booth.status?.duplicated == [])
  }

  /// Nobody could commit such a state, or ever build on it, even if the old disk came back.
  @Test func `no seat is vacated if the others would be too few`() throws {
    var (booth, ballot, _) = try Booth.proposing()
    let trial = try #require(booth.claim(by: Peer(2), disk: newDisk).proposals.first)
    let vacated = try #require(booth.store(trial, in: ballot, from: 1).proposals.first)
    booth.stage.join([Peer(20, named: "p2")])
    #expect(booth.store(vacated, in: ballot, from: 1).proposals.isEmpty)
    #expect(booth.claim(by: Peer(1), disk: newDisk + 1).proposals.isEmpty)
  }
}
