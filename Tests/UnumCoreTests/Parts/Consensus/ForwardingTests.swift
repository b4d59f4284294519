// Operations from nodes that do not vote take effect once at most, whatever comes twice or late.

import Testing

@testable import UnumCore

/// The voter's side.
struct ForwardDeduplicatorTests {
  private func forwardingToken(from voting: inout VoterFixture) throws -> ForwardingToken {
    try #require(voting.receive(.tokenWanted, from: VoterFixture.follower).forwardingTokens.first)
  }

  private func forward(
    _ number: UInt64, _ forwardingToken: ForwardingToken, process: UInt64 = 1, timeout: Duration = .seconds(2),
    to voting: inout VoterFixture
  ) -> [Effect] {
    let forward = ForwardedBatch(
      id: ForwardID(process: process, number: number), forwardingToken: forwardingToken, timeout: timeout,
      operations: [.init(.add(1))])
    return voting.receive(.forward(forward), from: VoterFixture.follower)
  }

  /// Commits the batch that these effects submit, on top of this state.
  @discardableResult
  private func commit(_ effects: [Effect], on state: inout ConsensusState, _ voting: inout VoterFixture) throws
    -> [Effect]
  {
    state = state.next(applying: try #require(effects.batches.first))
    return voting.receive(.commit(state), from: 1)
  }

  @Test func `a batch is taken once, and its verdict is repeated until the forwarding token expires`() throws {
    var (voting, state) = (VoterFixture.seated(), VoterFixture.state())
    let forwardingToken = try forwardingToken(from: &voting)
    let taken = forward(1, forwardingToken, to: &voting)
    #expect(forward(1, forwardingToken, to: &voting).messages.isEmpty)
    let committed = try commit(taken, on: &state, &voting)
    #expect(committed.verdicts == [.applied(before: VoterFixture.stamp)])
    #expect(committed.batches.isEmpty)
    // The follower shows the stamp before it responds to its client.
    #expect(committed.sent(.consensus).map(\.message.stamp) == [state.stamp])
    voting.advance(by: .milliseconds(3999))
    let again = forward(1, forwardingToken, to: &voting)
    #expect(again.verdicts == committed.verdicts)
    #expect(again.batches.isEmpty)
    voting.advance(by: .milliseconds(1))
    let expired = forward(1, forwardingToken, to: &voting)
    #expect(expired.verdicts == [.unknown(.timeout)])
    #expect(expired.batches.isEmpty)
  }

  @Test func `a batch with a long timeout gets its verdict after its forwarding token has expired`() throws {
    var (voting, state) = (VoterFixture.seated(), VoterFixture.state())
    let forwardingToken = try forwardingToken(from: &voting)
    let taken = forward(1, forwardingToken, timeout: .seconds(30), to: &voting)
    #expect(voting.advance(by: .seconds(20)).verdicts.isEmpty)
    #expect(forward(1, forwardingToken, to: &voting).verdicts.isEmpty)
    try commit(taken, on: &state, &voting)
    #expect(forward(1, forwardingToken, to: &voting).verdicts == [.applied(before: VoterFixture.stamp)])
  }

  @Test func `a forwarding token comes with what its voter has measured`() {
    var voting = VoterFixture.seated()
    voting.leave(Peer(2))
    #expect(
      voting.receive(.tokenWanted, from: VoterFixture.follower).views == [
        VoterView(states: [.voting, .voting, .away], proposer: 1)
      ])
  }

  @Test
  func `a voter that has restarted takes no forwarding token of its last process, and does not say "not applied"`()
    throws
  {
    var (voting, restarted) = (VoterFixture.seated(seed: 1), VoterFixture.seated(seed: 2))
    let effects = forward(1, try forwardingToken(from: &voting), to: &restarted)
    #expect(effects.verdicts == [.unknown(.timeout)])
    #expect(effects.batches.isEmpty)
  }

  @Test func `a forwarding token that would last longer than any of ours is refused`() throws {
    var voting = VoterFixture.seated()
    var forwardingToken = try forwardingToken(from: &voting)
    forwardingToken.expires = .distantFuture
    #expect(forward(1, forwardingToken, to: &voting).verdicts == [.unknown(.timeout)])
  }

  @Test func `an earlier batch stays out until its own forwarding token expires, even if a later one's has`() throws {
    var (voting, state) = (VoterFixture.seated(), VoterFixture.state())
    let early = try forwardingToken(from: &voting)
    voting.advance(by: .seconds(2))
    let late = try forwardingToken(from: &voting)
    try commit(forward(1, late, to: &voting), on: &state, &voting)
    try commit(forward(2, early, to: &voting), on: &state, &voting)
    voting.advance(by: .seconds(3))
    #expect(forward(1, late, to: &voting).messages.isEmpty)
    // Another follower, or this one after a restart, has its own numbers.
    #expect(forward(1, late, process: 2, to: &voting).batches.count == 1)
  }

  @Test func `the verdict on an earlier batch is not kept for a later one`() throws {
    var (voting, state) = (VoterFixture.seated(), VoterFixture.state())
    let forwardingToken = try forwardingToken(from: &voting)
    let first = forward(1, forwardingToken, to: &voting)
    _ = forward(2, forwardingToken, to: &voting)
    try commit(first, on: &state, &voting)
    #expect(forward(2, forwardingToken, to: &voting).verdicts.isEmpty)
  }

  @Test func `a batch that found no room is not taken when it comes again`() throws {
    var (voting, state) = (VoterFixture.seated { $0.maximumWaitingWrites = 1 }, VoterFixture.state())
    let (forwardingToken, own) = (try forwardingToken(from: &voting), voting.request(.add(1)))
    #expect(forward(1, forwardingToken, to: &voting).verdicts == [.notApplied(.timeout)])
    try commit(own, on: &state, &voting)
    let again = forward(1, forwardingToken, to: &voting)
    #expect(again.verdicts == [.notApplied(.timeout)])
    #expect(again.batches.isEmpty)
  }

  @Test func `a voter that is about to leave honours its forwarding tokens, and gives no more`() throws {
    var (voting, state) = (VoterFixture.seated(), VoterFixture.state())
    let given = try forwardingToken(from: &voting)
    _ = voting.fixture.handle(.drainRequested)
    #expect(
      try commit(forward(1, given, to: &voting), on: &state, &voting).verdicts == [.applied(before: VoterFixture.stamp)]
    )
    #expect(try forwardingToken(from: &voting).problem != nil && voting.status?.problem == nil)
  }

  @Test func `a voter whose disk has failed sends followers to the others`() throws {
    var voting = VoterFixture.seated()
    _ = voting.fixture.handle(.storeFailed("no room"))
    #expect(try forwardingToken(from: &voting).problem != nil)
  }

  @Test func `a forwarding token says why it would be of no use`() throws {
    var voting = VoterFixture(.blank)
    #expect(try forwardingToken(from: &voting).problem == .notBootstrapped)
  }
}

/// The side of the node that does not vote.
struct ForwarderTests {
  private func forwardingToken(_ process: UInt64, problem: ConsensusProblem? = nil) -> ForwardingToken {
    ForwardingToken(process: process, expires: Instant(microseconds: 1), problem: problem)
  }

  /// A follower that has sent this change to p1.
  private func forwarding(_ change: ConsensusOperation.Change = .add(1), seed: UInt64 = 1) throws -> (
    VoterFixture, ForwardedBatch
  ) {
    var voting = VoterFixture(name: "follower", seed: seed)
    #expect(voting.request(change).tokenRequests.count == 3)
    let forward = try #require(voting.receive(.token(forwardingToken(1), .healthy), from: 1).forwards.first)
    return (voting, forward)
  }

  @Test func `a verdict gives clients their results, and brings the forwarding token for those that wait`() throws {
    var (voting, forward) = try forwarding()
    #expect((voting.request(.add(2)) + voting.request(.read)).messages.isEmpty)
    let effects = voting.receive(
      .verdict(forward.id, .applied(before: VoterFixture.stamp), forwardingToken(2)), from: 1)
    #expect(effects.results == [.done(Stamp(generation: 4, value: 46))])
    let next = try #require(effects.forwards.first)
    #expect(
      next.id == ForwardID(process: forward.id.process, number: forward.id.number + 1)
        && next.forwardingToken == forwardingToken(2))
    let refused = voting.receive(.verdict(next.id, .notApplied(.noSeat), forwardingToken(3)), from: 1)
    #expect(refused.results == [.notApplied(.noSeat), .notApplied(.noSeat)])
  }

  @Test func `a batch keeps its first forwarding token and its voter, and is unknown at the deadline`() throws {
    var (voting, forward) = try forwarding()
    var effects: [Effect] = []
    for _ in 0..<39 {
      effects +=
        [1, 2].flatMap { voting.receive(.token(forwardingToken(7), .healthy), from: $0) }
        + voting.advance(by: .milliseconds(50))
    }
    effects += voting.advance(by: .milliseconds(49))
    #expect(effects.messages.count > 5)
    #expect(effects.messages.allSatisfy { $0 == (.forward(forward), Peer(1).address) })
    #expect(effects.results.isEmpty)
    #expect(voting.advance(by: .milliseconds(1)).results == [.unknown(.timeout)])
    #expect(voting.advance(by: .seconds(1)).forwards.isEmpty)
  }

  @Test func `the voter gets a little less time than the client gives`() {
    for (given, passed) in [(1000, 900), (30_000, 29_700)] {
      var voting = VoterFixture(name: "follower")
      voting.request(.add(1), within: .milliseconds(given))
      #expect(
        voting.receive(.token(forwardingToken(1), .healthy), from: 1).forwards.map(\.timeout) == [
          .milliseconds(passed)
        ])
    }
  }

  @Test func `a short timeout does not cut short the other operations of its batch`() {
    var voting = VoterFixture(name: "follower")
    for seconds in [1, 30, 2] { voting.request(.add(1), within: .seconds(seconds)) }
    #expect(
      voting.receive(.token(forwardingToken(1), .healthy), from: 1).forwards.map(\.timeout) == [
        .milliseconds(29_700)
      ])
  }

  @Test(arguments: [true, false])
  func `a long batch does not hold up others if its voter falls silent, or alone loses the quorum`(isSilent: Bool) {
    var voting = VoterFixture(name: "follower")
    voting.request(.add(1), within: .seconds(60))
    voting.receive(.token(forwardingToken(1), .healthy), from: 1)
    #expect(
      (voting.advance(by: .milliseconds(4999)) + voting.receive(.token(forwardingToken(2), .healthy), from: 2)).results
        .isEmpty)
    let effects =
      isSilent
      ? voting.advance(by: .milliseconds(1))
      : voting.receive(.token(forwardingToken(1, problem: .noMajority), .healthy), from: 1)
    #expect(effects.results == [.unknown(.timeout)])
  }

  @Test(arguments: [[1, 2], [2, 1]])
  func `of two voters with a quorum, a follower shows the view of the one that hears more`(order: [Int]) {
    var voting = VoterFixture(name: "follower")
    let partial = VoterView(states: [.cutOff, .voting, .voting], proposer: 1)
    for seat in order { voting.receive(.token(forwardingToken(1), seat == 1 ? .healthy : partial), from: seat) }
    #expect(voting.states == VoterView.healthy.states)
  }

  @Test func `an idle follower asks every two seconds, and shows what the best voter sees`() {
    var voting = VoterFixture(name: "follower")
    let isolated = VoterView(states: [.voting, .voting, .cutOff], proposer: 1)
    voting.receive(.token(forwardingToken(1), isolated), from: 1)
    voting.receive(
      .token(
        forwardingToken(2, problem: .noMajority), VoterView(states: [.cutOff, .cutOff, .cutOff], proposer: nil)),
      from: 2)
    #expect(voting.states == isolated.states)
    #expect(voting.status?.proposer == "p1")
    #expect(voting.status?.problem == nil)
    #expect(voting.advance(by: .milliseconds(1999)).messages.isEmpty)
    #expect(voting.advance(by: .milliseconds(1)).messages.count == 3)
    // Nobody responds any more.
    #expect(voting.advance(by: .milliseconds(500)).messages.count == 3)
    voting.advance(by: .milliseconds(2500))
    #expect(voting.states == [.cutOff, .cutOff, .cutOff])
    #expect(voting.status?.proposer == nil)
    #expect(voting.request(.add(1)).results == [.notApplied(.noMajority)])
  }

  @Test func `a follower shows a voter as away as soon as it knows that it is gone`() {
    var voting = VoterFixture(name: "follower")
    voting.receive(.token(forwardingToken(2), .healthy), from: 2)
    #expect(voting.leave(Peer(1)).messages.count == 2)
    #expect(voting.states == [.voting, .away, .voting])
    #expect(voting.status?.proposer == nil)
  }

  @Test func `when its voter is gone a batch is unknown at once, and only later operations go to another`() throws {
    var (voting, _) = try forwarding()
    voting.request(.add(2))
    #expect(voting.leave(Peer(1)).results == [.unknown(.timeout)])
    #expect(
      voting.receive(.token(forwardingToken(2), .healthy), from: 2).forwards.map(\.operations) == [
        [.init(.add(2))]
      ])
  }

  @Test func `reads go to another voter when theirs is gone`() throws {
    var (voting, _) = try forwarding(.read)
    #expect(voting.leave(Peer(1)).results.isEmpty)
    #expect(
      voting.receive(.token(forwardingToken(2), .healthy), from: 2).forwards.map(\.operations) == [
        [.init(.read)]
      ]
    )
  }

  @Test func `a verdict counts only for its own batch and process, and from its own voter`() throws {
    var (voting, forward) = try forwarding()
    let (_, earlier) = try forwarding(seed: 2)
    let verdict = { (id: ForwardID) in ConsensusMessage.verdict(id, .notApplied(.timeout), forwardingToken(2)) }
    let ids = [earlier.id, ForwardID(process: forward.id.process, number: forward.id.number - 1)]
    #expect(
      (ids.flatMap { voting.receive(verdict($0), from: 1) } + voting.receive(verdict(forward.id), from: 2)).results
        .isEmpty)
    #expect(voting.receive(verdict(forward.id), from: 1).results.count == 1)
  }

  @Test func `an operation that never got a forwarding token is not applied`() {
    var voting = VoterFixture(name: "follower")
    voting.fixture.join([VoterFixture.follower])
    let asked =
      voting.request(.add(1)) + voting.receive(.token(forwardingToken(1), .healthy), from: VoterFixture.follower)
    let effects =
      asked + voting.receive(.token(forwardingToken(1, problem: .notBootstrapped), .healthy), from: 1)
      + voting.advance(by: .milliseconds(2500))
    #expect(effects.forwards.isEmpty)
    #expect(effects.results == [.notApplied(.notBootstrapped)])
  }

  @Test func `an old forwarding token is not used, because its voter may have died since`() throws {
    var (voting, forward) = try forwarding()
    voting.receive(.verdict(forward.id, .applied(before: VoterFixture.stamp), forwardingToken(2)), from: 1)
    voting.advance(by: .milliseconds(21))
    #expect(voting.request(.add(1)).tokenRequests.count == 3)
  }

  @Test(arguments: [(1999, false), (2000, true)])
  func `a busy follower chooses its voter anew after two seconds`(elapsed: Int, choosesAnew: Bool) throws {
    var voting = VoterFixture(name: "follower")
    voting.request(.add(1), within: .seconds(30))
    let forward = try #require(voting.receive(.token(forwardingToken(1), .healthy), from: 1).forwards.first)
    voting.advance(by: .milliseconds(elapsed))
    voting.request(.add(1))
    let effects = voting.receive(
      .verdict(forward.id, .applied(before: VoterFixture.stamp), forwardingToken(2)), from: 1)
    #expect(effects.forwards.isEmpty == choosesAnew)
    #expect(effects.tokenRequests.count == (choosesAnew ? 3 : 0))
  }

  @Test func `a late response to an earlier question does not choose the voter`() throws {
    var voting = VoterFixture(name: "follower")
    let first = try #require(voting.request(.add(1)).tokenRequests.first)
    let response = { (time: Instant) in
      ConsensusMessage.forwardingToken(forwardingToken(1), .healthy, requestSentAt: time)
    }
    let forward = try #require(voting.receive(response(first), from: 1).forwards.first)
    voting.receive(.verdict(forward.id, .applied(before: VoterFixture.stamp), forwardingToken(2)), from: 1)
    voting.advance(by: .milliseconds(80))
    voting.receive(response(first), from: 2)
    let second = try #require(voting.request(.add(1)).tokenRequests.first)
    #expect(voting.receive(response(first), from: 2).forwards.isEmpty)
    #expect(voting.receive(response(second), from: 1).messages.map(\.to) == [Peer(1).address])
  }

  @Test(arguments: [true, false])
  func `a response counts although its question was repeated, unless that operation has ended`(hasEnded: Bool) throws {
    var voting = VoterFixture(name: "follower")
    let first = try #require(voting.request(.add(1), within: .milliseconds(hasEnded ? 50 : 1000)).tokenRequests.first)
    try #require(!voting.advance(by: .milliseconds(80)).tokenRequests.isEmpty)
    voting.request(.add(1))
    let effects = voting.receive(.forwardingToken(forwardingToken(1), .healthy, requestSentAt: first), from: 1)
    #expect(effects.forwards.isEmpty == hasEnded)
  }

  @Test func `after hearing that disks are lost, a follower asks again for the next operation`() {
    var voting = VoterFixture(name: "follower")
    voting.receive(.token(forwardingToken(1), .healthy), from: 1)
    voting.advance(by: .seconds(2))
    voting.request(.add(1))
    #expect(
      voting.receive(.token(forwardingToken(1, problem: .disksLost), .healthy), from: 1).results == [
        .notApplied(.disksLost)
      ])
    #expect(
      voting.request(.add(1)).results.isEmpty
        && voting.receive(.token(forwardingToken(1), .healthy), from: 1).forwards.count == 1)
  }
}
