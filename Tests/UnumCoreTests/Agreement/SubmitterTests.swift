// A voter on behalf of its clients: what it tells them, by when, and how long it waits for a proposer.

import Testing

@testable import UnumCore

@Suite struct SubmitterTests {
  private let state = Booth.state()

  @Test func `operations that wait share the next batch, and each gets its own answer`() throws {
    var booth = Booth.seated()
    let asked = booth.ask(.add(1))
    #expect(asked.letters.map(\.to) == [Peer(1).address])
    let first = state.next(applying: try #require(asked.batches.first))
    let waiting = [
      booth.ask(.set(.max), if: first.stamp), booth.ask(.add(1)), booth.ask(.set(0), if: first.stamp),
      booth.stage.handle(.setRequested(7, RequestID(9))),
    ]
    #expect(waiting.flatMap { $0 }.letters.isEmpty)
    let committed = booth.hear(.commit(first), from: 1)
    #expect(committed.outcomes == [.done(first.stamp)] && committed.batches.map(\.after) == [first.round])
    let (second, full) = (
      first.next(applying: try #require(committed.batches.first)), Stamp(generation: 5, value: .max)
    )
    #expect(
      booth.hear(.commit(second), from: 1).outcomes == [
        .done(full), .overflow(full), .conditionFailed(full), .done(Stamp(generation: 6, value: 7)),
      ])
    let counts = try #require(booth.status?.outcomes)
    #expect(
      [counts.done, counts.overflow, counts.conditionFailed, counts.notApplied, counts.unknown] == [3, 1, 1, 0, 0])
  }

  @Test func `a batch holds no more than fits a small datagram, and the rest follows`() throws {
    var (booth, state) = (Booth.seated(), state)
    var effects = (0..<100).flatMap { _ in booth.ask(.add(1)) }
    var sizes: [Int] = []
    while let batch = effects.batches.first {
      sizes.append(batch.operations.count)
      state = state.next(applying: batch)
      effects = booth.hear(.commit(state), from: 1)
    }
    #expect(sizes == [1, 38, 38, 23] && booth.stage.node.stamp.value == 145)
  }

  @Test func `a commit in which our seat has not moved decides nothing, nor does an old one`() throws {
    var booth = Booth.seated()
    let batch = try #require(booth.ask(.add(1)).batches.first)
    let effects = [7, 4].flatMap { booth.hear(.commit(Booth.state(round: $0)), from: 1) } + booth.pass(10)
    #expect(effects.answers.isEmpty && effects.batches == [batch] && booth.status?.round == 7)
  }

  @Test func `if another batch of ours has taken the round, the operations go into a new one`() throws {
    var booth = Booth.seated()
    let batch = try #require(booth.ask(.add(1)).batches.first)
    let effects = booth.hear(.commit(state.next(batch: batch.id &+ 2)), from: 1)
    let again = try #require(effects.batches.first)
    #expect(effects.answers.isEmpty && again.operations == batch.operations && again.id != batch.id && again.after == 6)
  }

  @Test func `a batch whose receipt went with the seat is not tried again`() throws {
    var booth = Booth.seated()
    let applied = state.next(applying: try #require(booth.ask(.add(1)).batches.first))
    let reconfigured = applied.next(holder: Seat.vacant, batch: 0).next(batch: 0)
    let effects = booth.hear(.commit(reconfigured), from: 1)
    #expect(effects.outcomes == [.unknown(.noSeat)] && (effects + booth.pass(100)).batches.isEmpty)
  }

  // MARK: Deadlines

  @Test func `at the deadline a write that was sent is unknown, and one that was not is not applied`() {
    var booth = Booth.seated()
    booth.ask(.add(1))
    booth.ask(.add(2))
    #expect(booth.pass(1999).answers.isEmpty)
    let effects = booth.pass(1) + booth.pass(1000)
    #expect(effects.outcomes == [.unknown(.timeout), .notApplied(.timeout)])
    #expect(effects.batches.allSatisfy { !$0.operations.contains(AgreedOperation(.add(2))) })
  }

  @Test func `each operation has its own deadline, in flight or not`() throws {
    var booth = Booth.seated()
    let first = state.next(applying: try #require(booth.askForRound().batches.first))
    booth.ask(.add(1), within: .seconds(30))
    booth.ask(.add(10), within: .milliseconds(15))
    booth.ask(.add(100), within: .milliseconds(5))
    #expect(booth.pass(5).outcomes == [.notApplied(.timeout)])
    let second = first.next(applying: try #require(booth.hear(.commit(first), from: 1).batches.first))
    #expect(booth.pass(10).outcomes == [.unknown(.timeout)] && booth.pass(20_000).answers.isEmpty)
    #expect(booth.hear(.commit(second), from: 1).outcomes == [.done(Stamp(generation: 4, value: 46))])
  }

  @Test func `no client waits longer than two minutes`() {
    var booth = Booth.seated()
    booth.ask(.add(1), within: .seconds(1000))
    #expect(booth.pass(119_999).answers.isEmpty && booth.pass(1).outcomes == [.unknown(.timeout)])
  }

  @Test func `a read that fails is never unknown`() {
    var booth = Booth.seated()
    booth.ask(.read)
    #expect(booth.pass(2000).outcomes == [.notApplied(.timeout)])
  }

  @Test func `a write that is applied after its deadline is not answered twice, and later ones count it`() throws {
    var booth = Booth.seated()
    let first = state.next(applying: try #require(booth.askForRound().batches.first))
    booth.ask(.add(1))
    booth.pass(5)
    booth.ask(.add(10))
    let second = first.next(applying: try #require(booth.hear(.commit(first), from: 1).batches.first))
    #expect(booth.pass(1996).outcomes == [.unknown(.timeout)])
    #expect(booth.hear(.commit(second), from: 1).outcomes == [.done(Stamp(generation: 5, value: 56))])
  }

  @Test func `a voter without a seat applies nothing, and says why`() {
    var booth = Booth.seated()
    let vacated = booth.hear(.commit(state.next(holder: Seat.vacant, batch: 0)), from: 1)
    #expect(vacated.batches.map(\.after) == [0])
    let effects = booth.ask(.add(1)) + booth.pass(2000)
    #expect(effects.outcomes == [.notApplied(.noSeat)] && effects.batches.allSatisfy { $0.after == 0 })
  }

  @Test func `just after the start, an operation waits for voters that the node has yet to meet`() {
    var stage = Stage(seed: 1, name: "p0", restored: Booth.stamp, votes: Booth.record(Booth.disk(0))) {
      $0.voters = VoterSet(["p0", "p1", "p2"])
    }
    #expect(stage.handle(.operationRequested(AgreedOperation(.add(1)), RequestID(1))).answers.isEmpty)
    #expect(stage.pass(.seconds(2)).outcomes == [.notApplied(.noMajority)])
  }

  @Test func `without a majority an operation is refused at once`() {
    var booth = Booth.seated()
    booth.bury(Peer(1), Peer(2))
    #expect(booth.ask(.add(1)).outcomes == [.notApplied(.noMajority)] && booth.states == [.voting, .away, .away])
    guard case .ready = booth.stage.node.readinessState else {
      Issue.record("local reads have gone with the majority")
      return
    }
  }

  @Test func `a voter refuses more operations than may wait, and any while it leaves`() {
    var booth = Booth.seated { $0.maximumWaitingWrites = 2 }
    #expect((0..<3).flatMap { _ in booth.ask(.add(1)) }.answers == [.overloaded])
    _ = booth.stage.handle(.leaveRequested)
    #expect(booth.ask(.add(1)).answers == [.notReady(.leaving)])
  }

  @Test func `a notify is never merged`() {
    var booth = Booth.seated()
    let ahead = booth.stage.handle(.notified(Stamp(generation: 4, value: 1), by: "", RequestID(1)))
    #expect(ahead.answers == [.notAgreed(current: Booth.stamp)] && booth.stage.node.stamp == Booth.stamp)
    #expect(booth.stage.handle(.notified(Booth.stamp, by: "", RequestID(2))).answers == [.accepted(Booth.stamp)])
  }

  // MARK: The takeover timeout

  /// The milliseconds until the voter begins a ballot.
  private func patience(of booth: inout Booth) throws -> Int64 {
    let start = booth.stage.time
    _ = try booth.takeOver()
    return (booth.stage.time - start) / 1000
  }

  @Test func `a voter waits 20 to 30 ms for a proposer, and not each for the same time`() throws {
    let waits = try (1...20 as ClosedRange<UInt64>).map { seed in
      var booth = Booth.seated(seed: seed)
      booth.ask(.add(1))
      return try patience(of: &booth)
    }
    #expect(waits.allSatisfy { 20 <= $0 && $0 <= 30 } && Set(waits).count > 3)
  }

  /// Another voter begins the next ballot.
  @discardableResult
  private func depose(_ booth: inout Booth) throws -> Ballot {
    let ballot = Ballot(counter: try #require(booth.status?.ballot) + 1, seat: 1, random: 0)
    booth.hear(.prepare(ballot), from: 1)
    return ballot
  }

  @Test func `the timeout doubles with each ballot that decides nothing, far beyond a slow round`() throws {
    var booth = Booth()
    for least: Int64 in [20, 80, 320, 1280, 5120, 20_480] {
      #expect((least...least * 3 / 2).contains(try patience(of: &booth)))
      try depose(&booth)
    }
  }

  @Test(arguments: ["says so", "is gone", "is heard by nobody"])
  func `a long timeout is cut short when it is known that nobody proposes`(proposer: String) throws {
    var booth = Booth()
    let ballot = try (0..<12).map { _ in try depose(&booth) }[11]
    var (first, second) = (Booth.answer(1), Booth.answer(2))
    (first.highest, first.isProposing, second.heard) = (ballot, false, SeatSet(bits: 0b101))
    booth.stage.pollAnswers[Peer(1).address] = nil
    // Another voter still hears it.
    #expect(booth.pass(10_000).prepares.isEmpty)
    let effects =
      switch proposer {
      case "says so": booth.report(first, from: Peer(1))
      case "is gone": booth.bury(Peer(1))
      default: booth.report(second, from: Peer(2))
      }
    #expect(effects.prepares.count == 1)
  }

  @Test func `a voter begins no ballot and answers no read before it has heard what the cluster holds`() {
    var stage = Stage(seed: 1, name: "p0", restored: Booth.stamp, votes: Booth.record(Booth.disk(0))) {
      $0.voters = VoterSet(["p0", "p1", "p2"])
    }
    var peer = Peer(1)
    peer.isAuthoritative = false
    stage.pollAnswers[peer.address] = Booth.answer(1, Booth.state())
    stage.join([peer])
    var effects = [AgreedOperation(.read), AgreedOperation(.add(1))].enumerated().flatMap {
      stage.handle(.operationRequested($1, RequestID(UInt64($0))))
    }
    effects += stage.pass(.milliseconds(1400))
    #expect(effects.prepares.isEmpty && effects.answers.isEmpty)
    effects = stage.pass(.milliseconds(110))
    #expect(effects.prepares.count == 1 && effects.outcomes == [.done(Booth.stamp)])
  }

  @Test func `an impasse does not count as the time of a round`() throws {
    var booth = Booth.seated()
    let later = Booth.state(round: 15, stamp: Stamp(generation: 13, value: 55))
    booth.gossip(later.stamp)
    let ballot = try booth.takeOver()
    booth.promise(ballot, from: 1)
    booth.pass(20_000)
    booth.store(try #require(booth.promise(ballot, from: 2, later).proposals.first), in: ballot, from: 2)
    try depose(&booth)
    booth.ask(.add(1))
    #expect(try patience(of: &booth) <= 30)
  }

  @Test func `the timeout is four times what the last batch took`() throws {
    var booth = Booth.seated()
    let batch = try #require(booth.ask(.add(1)).batches.first)
    booth.pass(15)
    booth.hear(.commit(state.next(applying: batch)), from: 1)
    booth.ask(.add(1))
    #expect((60...90).contains(try patience(of: &booth)))
  }

  @Test func `a voter with nothing to do only polls`() {
    var booth = Booth.seated()
    #expect(booth.pass(5000).letters.isEmpty)
  }

  // MARK: Reports

  @Test func `a lost majority is reported once it has lasted, and so is its end`() throws {
    var booth = Booth.seated()
    #expect((booth.bury(Peer(1), Peer(2)) + booth.pass(2999)).agreementReports.isEmpty)
    #expect(booth.pass(10_000).agreementReports == [.failing(.noMajority, voters: try #require(booth.status?.voters))])
    #expect(booth.stage.join([Peer(21, named: "p1")]).agreementReports.isEmpty)
    #expect(booth.report(Booth.answer(1), from: Peer(21, named: "p1")).agreementReports == [.recovered])
  }

  @Test func `a problem that passes quickly is not reported`() {
    var booth = Booth.seated()
    let effects = booth.bury(Peer(1), Peer(2)) + booth.pass(1000) + booth.stage.join([Peer(21, named: "p1")])
    booth.report(Booth.answer(1), from: Peer(21, named: "p1"))
    #expect((effects + booth.pass(5000)).agreementReports.isEmpty)
  }

  @Test func `two members with one voter's name are reported once`() {
    var booth = Booth.seated()
    #expect((booth.stage.join([Peer(20, named: "p2")]) + booth.pass(2999)).agreementReports.isEmpty)
    #expect(booth.pass(10_000).agreementReports == [.duplicateName("p2", [Peer(2).address, Peer(20).address])])
  }

  @Test func `a voter reports once that it has its seat`() {
    var booth = Booth()
    #expect([5, 6].flatMap { booth.hear(.commit(Booth.state(round: $0)), from: 1) }.agreementReports == [.seated])
  }
}
