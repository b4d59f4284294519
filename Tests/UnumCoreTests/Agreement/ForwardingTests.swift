// Operations from nodes that do not vote take effect once at most, whatever comes twice or late.

import Testing

@testable import UnumCore

/// The voter's side.
@Suite struct ForwardDeduplicatorTests {
  private func forwardingToken(from booth: inout Booth) throws -> ForwardingToken {
    try #require(booth.hear(.forwardingTokenWanted, from: Booth.follower).forwardingTokens.first)
  }

  private func forward(
    _ number: UInt64, _ forwardingToken: ForwardingToken, process: UInt64 = 1, timeout: Duration = .seconds(2),
    to booth: inout Booth
  ) -> [Effect] {
    let forward = Forward(
      id: ForwardID(process: process, number: number), forwardingToken: forwardingToken, timeout: timeout,
      operations: [.init(.add(1))])
    return booth.hear(.forward(forward), from: Booth.follower)
  }

  /// Commits the batch that these effects submit, on top of this state.
  @discardableResult
  private func commit(_ effects: [Effect], on state: inout AgreedState, _ booth: inout Booth) throws -> [Effect] {
    state = state.next(applying: try #require(effects.batches.first))
    return booth.hear(.commit(state), from: 1)
  }

  @Test func `a batch is taken once, and its verdict is repeated until the forwarding token expires`() throws {
    var (booth, state) = (Booth.seated(), Booth.state())
    let forwardingToken = try forwardingToken(from: &booth)
    let taken = forward(1, forwardingToken, to: &booth)
    #expect(forward(1, forwardingToken, to: &booth).letters.isEmpty)
    let committed = try commit(taken, on: &state, &booth)
    #expect(committed.verdicts == [.applied(before: Booth.stamp)] && committed.batches.isEmpty)
    // The follower shows the stamp before it answers its client.
    #expect(committed.sent(.agreement).map(\.message.stamp) == [state.stamp])
    booth.pass(3999)
    let again = forward(1, forwardingToken, to: &booth)
    #expect(again.verdicts == committed.verdicts && again.batches.isEmpty)
    booth.pass(1)
    let expired = forward(1, forwardingToken, to: &booth)
    #expect(expired.verdicts == [.unknown(.timeout)] && expired.batches.isEmpty)
  }

  @Test func `a batch with a long timeout gets its verdict after its forwarding token has expired`() throws {
    var (booth, state) = (Booth.seated(), Booth.state())
    let forwardingToken = try forwardingToken(from: &booth)
    let taken = forward(1, forwardingToken, timeout: .seconds(30), to: &booth)
    #expect(booth.pass(20_000).verdicts.isEmpty && forward(1, forwardingToken, to: &booth).verdicts.isEmpty)
    try commit(taken, on: &state, &booth)
    #expect(forward(1, forwardingToken, to: &booth).verdicts == [.applied(before: Booth.stamp)])
  }

  @Test func `a forwarding token comes with what its voter has measured`() {
    var booth = Booth.seated()
    booth.bury(Peer(2))
    #expect(
      booth.hear(.forwardingTokenWanted, from: Booth.follower).views == [
        VoterView(states: [.voting, .voting, .away], proposer: 1)
      ])
  }

  @Test
  func `a voter that has restarted takes no forwarding token of its last process, and does not say "not applied"`()
    throws
  {
    var (booth, restarted) = (Booth.seated(seed: 1), Booth.seated(seed: 2))
    let effects = forward(1, try forwardingToken(from: &booth), to: &restarted)
    #expect(effects.verdicts == [.unknown(.timeout)] && effects.batches.isEmpty)
  }

  @Test func `a forwarding token that would last longer than any of ours is refused`() throws {
    var booth = Booth.seated()
    var forwardingToken = try forwardingToken(from: &booth)
    forwardingToken.expires = .distantFuture
    #expect(forward(1, forwardingToken, to: &booth).verdicts == [.unknown(.timeout)])
  }

  @Test func `an earlier batch stays out until its own forwarding token expires, even if a later one's has`() throws {
    var (booth, state) = (Booth.seated(), Booth.state())
    let early = try forwardingToken(from: &booth)
    booth.pass(2000)
    let late = try forwardingToken(from: &booth)
    try commit(forward(1, late, to: &booth), on: &state, &booth)
    try commit(forward(2, early, to: &booth), on: &state, &booth)
    booth.pass(3000)
    #expect(forward(1, late, to: &booth).letters.isEmpty)
    // Another follower, or this one after a restart, has its own numbers.
    #expect(forward(1, late, process: 2, to: &booth).batches.count == 1)
  }

  @Test func `the verdict on an earlier batch is not kept for a later one`() throws {
    var (booth, state) = (Booth.seated(), Booth.state())
    let forwardingToken = try forwardingToken(from: &booth)
    let first = forward(1, forwardingToken, to: &booth)
    _ = forward(2, forwardingToken, to: &booth)
    try commit(first, on: &state, &booth)
    #expect(forward(2, forwardingToken, to: &booth).verdicts.isEmpty)
  }

  @Test func `a batch that found no room is not taken when it comes again`() throws {
    var (booth, state) = (Booth.seated { $0.maximumWaitingWrites = 1 }, Booth.state())
    let (forwardingToken, own) = (try forwardingToken(from: &booth), booth.ask(.add(1)))
    #expect(forward(1, forwardingToken, to: &booth).verdicts == [.notApplied(.timeout)])
    try commit(own, on: &state, &booth)
    let again = forward(1, forwardingToken, to: &booth)
    #expect(again.verdicts == [.notApplied(.timeout)] && again.batches.isEmpty)
  }

  @Test func `a voter that is about to leave honours its forwarding tokens, and gives no more`() throws {
    var (booth, state) = (Booth.seated(), Booth.state())
    let given = try forwardingToken(from: &booth)
    _ = booth.stage.handle(.drainRequested)
    #expect(try commit(forward(1, given, to: &booth), on: &state, &booth).verdicts == [.applied(before: Booth.stamp)])
    #expect(try forwardingToken(from: &booth).problem != nil && booth.status?.problem == nil)
  }

  @Test func `a voter whose disk has failed sends followers to the others`() throws {
    var booth = Booth.seated()
    _ = booth.stage.handle(.storeFailed("no room"))
    #expect(try forwardingToken(from: &booth).problem != nil)
  }

  @Test func `a forwarding token says why it would be of no use`() throws {
    var booth = Booth(.blank)
    #expect(try forwardingToken(from: &booth).problem == .notBootstrapped)
  }
}

/// The side of the node that does not vote.
@Suite struct ForwarderTests {
  private func forwardingToken(_ process: UInt64, problem: AgreementProblem? = nil) -> ForwardingToken {
    ForwardingToken(process: process, expires: Instant(microseconds: 1), problem: problem)
  }

  /// A follower that has sent this change to p1.
  private func forwarding(_ change: AgreedOperation.Change = .add(1), seed: UInt64 = 1) throws -> (Booth, Forward) {
    var booth = Booth(name: "follower", seed: seed)
    #expect(
      booth.ask(change).letters.map(\.message) == [
        .forwardingTokenWanted, .forwardingTokenWanted, .forwardingTokenWanted,
      ])
    let forward = try #require(booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: 1).forwards.first)
    return (booth, forward)
  }

  @Test func `a verdict answers the clients, and brings the forwarding token for those that wait`() throws {
    var (booth, forward) = try forwarding()
    #expect((booth.ask(.add(2)) + booth.ask(.read)).letters.isEmpty)
    let effects = booth.hear(.verdict(forward.id, .applied(before: Booth.stamp), forwardingToken(2)), from: 1)
    #expect(effects.outcomes == [.done(Stamp(generation: 4, value: 46))])
    let next = try #require(effects.forwards.first)
    #expect(
      next.id == ForwardID(process: forward.id.process, number: forward.id.number + 1)
        && next.forwardingToken == forwardingToken(2))
    let refused = booth.hear(.verdict(next.id, .notApplied(.noSeat), forwardingToken(3)), from: 1)
    #expect(refused.outcomes == [.notApplied(.noSeat), .notApplied(.noSeat)])
  }

  @Test func `a batch keeps its first forwarding token and its voter, and is unknown at the deadline`() throws {
    var (booth, forward) = try forwarding()
    var effects: [Effect] = []
    for _ in 0..<39 {
      effects +=
        [1, 2].flatMap { booth.hear(.forwardingToken(forwardingToken(7), .healthy), from: $0) } + booth.pass(50)
    }
    effects += booth.pass(49)
    #expect(effects.letters.count > 5 && effects.letters.allSatisfy { $0 == (.forward(forward), Peer(1).address) })
    #expect(effects.answers.isEmpty && booth.pass(1).outcomes == [.unknown(.timeout)])
    #expect(booth.pass(1000).forwards.isEmpty)
  }

  @Test func `the voter gets a little less time than the client gives`() {
    for (given, passed) in [(1000, 900), (30_000, 29_700)] {
      var booth = Booth(name: "follower")
      booth.ask(.add(1), within: .milliseconds(given))
      #expect(
        booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: 1).forwards.map(\.timeout) == [
          .milliseconds(passed)
        ])
    }
  }

  @Test func `a short timeout does not cut short the other operations of its batch`() {
    var booth = Booth(name: "follower")
    for seconds in [1, 30, 2] { booth.ask(.add(1), within: .seconds(seconds)) }
    #expect(
      booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: 1).forwards.map(\.timeout) == [
        .milliseconds(29_700)
      ])
  }

  @Test(arguments: [true, false])
  func `a long batch does not hold up others if its voter falls silent, or alone loses the quorum`(isSilent: Bool) {
    var booth = Booth(name: "follower")
    booth.ask(.add(1), within: .seconds(60))
    booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: 1)
    #expect((booth.pass(4999) + booth.hear(.forwardingToken(forwardingToken(2), .healthy), from: 2)).answers.isEmpty)
    let effects =
      isSilent
      ? booth.pass(1) : booth.hear(.forwardingToken(forwardingToken(1, problem: .noMajority), .healthy), from: 1)
    #expect(effects.outcomes == [.unknown(.timeout)])
  }

  @Test func `an idle follower asks every two seconds, and shows what the best voter sees`() {
    var booth = Booth(name: "follower")
    let isolated = VoterView(states: [.voting, .voting, .cutOff], proposer: 1)
    booth.hear(.forwardingToken(forwardingToken(1), isolated), from: 1)
    booth.hear(
      .forwardingToken(
        forwardingToken(2, problem: .noMajority), VoterView(states: [.cutOff, .cutOff, .cutOff], proposer: nil)),
      from: 2)
    #expect(booth.states == isolated.states && booth.status?.proposer == "p1" && booth.status?.problem == nil)
    #expect(booth.pass(1999).letters.isEmpty && booth.pass(1).letters.count == 3)
    // Nobody answers any more.
    #expect(booth.pass(500).letters.count == 3)
    booth.pass(2500)
    #expect(booth.states == [.cutOff, .cutOff, .cutOff] && booth.status?.proposer == nil)
    #expect(booth.ask(.add(1)).outcomes == [.notApplied(.noMajority)])
  }

  @Test func `a follower shows a voter as away as soon as it knows that it is gone`() {
    var booth = Booth(name: "follower")
    booth.hear(.forwardingToken(forwardingToken(2), .healthy), from: 2)
    #expect(booth.bury(Peer(1)).letters.count == 2 && booth.states == [.voting, .away, .voting])
    #expect(booth.status?.proposer == nil)
  }

  @Test func `when its voter is gone a batch is unknown at once, and only later operations go to another`() throws {
    var (booth, _) = try forwarding()
    booth.ask(.add(2))
    #expect(booth.bury(Peer(1)).outcomes == [.unknown(.timeout)])
    #expect(
      booth.hear(.forwardingToken(forwardingToken(2), .healthy), from: 2).forwards.map(\.operations) == [
        [.init(.add(2))]
      ])
  }

  @Test func `reads go to another voter when theirs is gone`() throws {
    var (booth, _) = try forwarding(.read)
    #expect(booth.bury(Peer(1)).outcomes.isEmpty)
    #expect(
      booth.hear(.forwardingToken(forwardingToken(2), .healthy), from: 2).forwards.map(\.operations) == [[.init(.read)]]
    )
  }

  @Test func `a verdict counts only for its own batch and process, and from its own voter`() throws {
    var (booth, forward) = try forwarding()
    let (_, earlier) = try forwarding(seed: 2)
    let verdict = { (id: ForwardID) in AgreementMessage.verdict(id, .notApplied(.timeout), forwardingToken(2)) }
    let ids = [earlier.id, ForwardID(process: forward.id.process, number: forward.id.number - 1)]
    #expect(
      (ids.flatMap { booth.hear(verdict($0), from: 1) } + booth.hear(verdict(forward.id), from: 2)).answers.isEmpty)
    #expect(booth.hear(verdict(forward.id), from: 1).answers.count == 1)
  }

  @Test func `an operation that never got a forwarding token is not applied`() {
    var booth = Booth(name: "follower")
    booth.stage.join([Booth.follower])
    let asked = booth.ask(.add(1)) + booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: Booth.follower)
    let effects =
      asked + booth.hear(.forwardingToken(forwardingToken(1, problem: .notBootstrapped), .healthy), from: 1)
      + booth.pass(2500)
    #expect(effects.forwards.isEmpty && effects.outcomes == [.notApplied(.notBootstrapped)])
  }

  @Test func `an old forwarding token is not used, because its voter may have died since`() throws {
    var (booth, forward) = try forwarding()
    booth.hear(.verdict(forward.id, .applied(before: Booth.stamp), forwardingToken(2)), from: 1)
    booth.pass(21)
    #expect(
      booth.ask(.add(1)).letters.map(\.message) == [
        .forwardingTokenWanted, .forwardingTokenWanted, .forwardingTokenWanted,
      ])
  }

  @Test func `after hearing that disks are lost, a follower asks again for the next operation`() {
    var booth = Booth(name: "follower")
    booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: 1)
    booth.pass(2000)
    booth.ask(.add(1))
    #expect(
      booth.hear(.forwardingToken(forwardingToken(1, problem: .disksLost), .healthy), from: 1).outcomes == [
        .notApplied(.disksLost)
      ])
    #expect(
      booth.ask(.add(1)).answers.isEmpty
        && booth.hear(.forwardingToken(forwardingToken(1), .healthy), from: 1).forwards.count == 1)
  }
}
