// What a voter promises and stores, when it says so, and whom it listens to.

import Testing

@testable import UnumCore

@Suite struct AcceptorTests {
  private let higher = Ballot(counter: 4, seat: 2, random: 0)
  private let next = Booth.state(round: 6, stamp: Stamp(generation: 4, value: 46))
  private let atStart = Booth.record(Booth.disk(0))

  @Test func `a voter votes only for what its disk has synced`() {
    var booth = Booth.seated()
    booth.stage.syncsAtOnce = false
    let promised = Booth.record(Booth.disk(0), promised: higher)
    let accepted = Booth.record(Booth.disk(0), promised: higher, accepted: higher, next)
    let asked = booth.hear(.prepare(higher), from: 2) + booth.hear(.prepare(higher), from: 2)
    #expect(asked.storedVotes == [promised] && asked.votes.isEmpty)
    // It comes while the disk is busy, so the first sync says nothing about it.
    let proposed = booth.hear(.accept(higher, next), from: 2)
    #expect(proposed.storedVotes.isEmpty && proposed.votes.isEmpty && booth.stage.node.votes == atStart)
    let first = booth.stage.handle(.stored)
    #expect(first.votes == [promised] && first.storedVotes == [accepted])
    let second = booth.stage.handle(.stored)
    #expect(second.votes == [accepted] && second.letters.map(\.to) == [Peer(2).address] && second.storedVotes.isEmpty)
  }

  @Test func `a lower ballot is told the promise, and changes nothing`() {
    var booth = Booth.seated()
    let promised = booth.hear(.prepare(higher), from: 2).votes
    #expect(promised.map(\.promised) == [higher])
    for message in [AgreementMessage.prepare(Booth.ballot), .accept(Booth.ballot, next)] {
      let effects = booth.hear(message, from: 1)
      #expect(effects.votes == promised && effects.storedVotes.isEmpty)
    }
  }

  @Test func `a late round does not replace a newer one, but a higher ballot does`() {
    var booth = Booth.seated()
    booth.hear(.accept(Booth.ballot, Booth.state(round: 7)), from: 1)
    #expect(booth.hear(.accept(Booth.ballot, next), from: 1).votes.map(\.state.round) == [7])
    #expect(
      booth.hear(.accept(higher, next), from: 2).votes == [Booth.record(100, promised: higher, accepted: higher, next)])
  }

  @Test func `a stamp is shown when it is committed, not when it is stored`() {
    var booth = Booth.seated()
    let stored = booth.hear(.accept(Booth.ballot, next), from: 1)
    #expect(stored.published.isEmpty && stored.sent.allSatisfy { $0.message.stamp == Booth.stamp })
    #expect(stored.contains(.storeVotes(Booth.record(100, next), Booth.stamp)))
    #expect(booth.hear(.commit(next), from: 1).published == [next.stamp])
  }

  @Test func `the shown stamp goes to the disk with the next round, or by itself when none comes`() {
    var booth = Booth.seated()
    booth.hear(.accept(Booth.ballot, next), from: 1)
    #expect((booth.hear(.commit(next), from: 1) + booth.pass(50)).storedVotes.isEmpty)
    let last = Booth.state(round: 7, stamp: Stamp(generation: 5, value: 47))
    #expect(booth.hear(.accept(Booth.ballot, last), from: 1).contains(.storeVotes(Booth.record(100, last), next.stamp)))
    #expect((booth.hear(.commit(last), from: 1) + booth.pass(99)).storedVotes.isEmpty)
    #expect(booth.pass(1).contains(.storeVotes(Booth.record(100, last), last.stamp)))
    #expect(booth.pass(1000).storedVotes.isEmpty)
  }

  @Test func `a voter whose stored stamp is not committed asks for a round, once its proposer is gone`() {
    var booth = Booth.seated()
    booth.hear(.accept(Booth.ballot, next), from: 1)
    #expect(booth.pass(5000).batches.isEmpty)
    let effects = booth.bury(Peer(1)) + booth.pass(30)
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter whose disk reports an error votes for nothing new, and refuses its clients`() {
    var booth = Booth.seated()
    booth.stage.syncsAtOnce = false
    booth.hear(.prepare(higher), from: 2)
    #expect(booth.stage.handle(.storeFailed("no room")).reports.contains(.storeFailed("no room")))
    let later = booth.stage.handle(.stored) + booth.hear(.accept(higher, next), from: 2)
    #expect(later.votes.isEmpty && later.storedVotes.isEmpty && booth.states?.first == .diskFailed)
    #expect(booth.ask(.add(1)).answers == [.notReady(.notStoring("no room"))])
  }

  @Test func `a disk that hangs has failed until its sync ends`() {
    var booth = Booth.seated()
    booth.stage.syncsAtOnce = false
    booth.hear(.prepare(higher), from: 2)
    booth.pass(7999)
    #expect(booth.hear(.poll(nonce: 1), from: 1).pollAnswers.map(\.disk) == [.working])
    booth.pass(1)
    #expect(booth.hear(.poll(nonce: 1), from: 1).pollAnswers.map(\.disk) == [.hung])
    let reason = "no answer for 30 s"
    #expect(booth.pass(27_000).reports.contains(.storeFailed(reason)) && booth.states?.first == .diskHung)
    #expect(booth.ask(.add(1)).answers == [.notReady(.notStoring(reason))])
    let late = booth.stage.handle(.stored)
    #expect(late.votes.map(\.promised) == [higher] && late.reports.contains(.storeRecovered))
    #expect(booth.stage.node.readinessState == .ready(.synchronised) && booth.states?.first == .voting)
    #expect(booth.hear(.accept(higher, next), from: 2).storedVotes.count == 1)
  }

  // MARK: Whom it listens to

  private var everything: [AgreementMessage] {
    [
      .prepare(higher), .accept(higher, next), .vote(Booth.record(102, promised: higher)), .commit(next),
      .submit(identity: 7, Batch(id: 1, after: 0, operations: [])), .poll(nonce: 1), .pollAnswer(Booth.answer(2, next)),
    ]
  }

  @Test func `an unverified peer changes nothing and gets no forwarding token, even with a voter's name or address`() {
    var booth = Booth.seated()
    var forger = Peer(2)
    forger.cookie += 1
    let before = booth.stage.node.consensus?.voter
    for unverifiedPeer in [Peer(50, named: "p2"), forger] {
      let effects = (everything + [.forwardingTokenWanted]).flatMap { booth.hear($0, from: unverifiedPeer) }
      #expect(effects.letters.isEmpty && effects.storedVotes.isEmpty && effects.published.isEmpty)
    }
    #expect(booth.stage.node.consensus?.voter == before)
  }

  @Test func `a member that does not vote is refused what only voters may say`() {
    var booth = Booth.seated()
    let before = booth.stage.node.consensus?.voter
    #expect(everything.flatMap { booth.hear($0, from: Booth.follower) }.published.isEmpty)
    #expect(booth.stage.node.consensus?.voter == before)
    #expect(booth.stage.node.counters.dropped(.notMember) == UInt64(everything.count))
  }

  @Test func `another process at a voter's address has no say until we know its name`() {
    var booth = Booth.seated()
    var successor = Peer(2)
    successor.incarnation += 1
    #expect(booth.hear(.prepare(higher), from: successor).storedVotes.isEmpty)
  }

  @Test func `ballots, rounds and generations above the ceiling are refused, and so is what fits other voters`() {
    var booth = Booth.seated()
    let above = booth.stage.node.context.ceiling.forMembers + 1
    let (tooHigh, noSeat) = (Ballot(counter: above, seat: 2, random: 0), Ballot(counter: 4, seat: 3, random: 0))
    let states = [
      Booth.state(round: above), Booth.state(round: 6, stamp: Stamp(generation: above, value: 0)), Booth.state(size: 5),
    ]
    var wrong: [AgreementMessage] = [tooHigh, noSeat, Ballot(counter: 4, seat: 1, random: 0)].flatMap {
      [.prepare($0), .accept($0, next)]
    }
    wrong += [tooHigh, noSeat].map { .vote(Booth.record(102, promised: $0)) }
    wrong += states.flatMap { [.accept(higher, $0), .commit($0), .vote(Booth.record(102, promised: higher, $0))] }
    var answer = Booth.answer(2)
    answer.highest = tooHigh
    let view = VoterView(states: [.voting], proposer: nil)
    wrong += [
      .pollAnswer(answer), .submit(identity: 102, Batch(id: 1, after: above, operations: [])),
      .forwardingToken(ForwardingToken(process: 1, expires: .distantFuture), view),
    ]
    let before = booth.stage.node.consensus?.voter
    for message in wrong { booth.hear(message, from: 2) }
    #expect(booth.stage.node.consensus?.voter == before && booth.stage.node.stamp == Booth.stamp)
    #expect(booth.stage.node.counters.dropped(.stamp) == UInt64(wrong.count))
  }

  @Test func `a ballot at the ceiling is not the last`() throws {
    var (booth, other) = (Booth.seated(), Booth.seated())
    let ceiling = booth.stage.node.context.ceiling.forMembers
    booth.hear(.prepare(Ballot(counter: ceiling, seat: 2, random: 0)), from: 2)
    booth.ask(.add(1))
    let ballot = Ballot(counter: try booth.takeOver().counter, seat: 2, random: 0)
    other.pass(20)
    #expect(ballot.counter == ceiling + 1 && other.hear(.prepare(ballot), from: 2).votes.map(\.promised) == [ballot])
  }
}
