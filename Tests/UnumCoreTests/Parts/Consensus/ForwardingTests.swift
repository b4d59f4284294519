// Operations that a follower forwards to a voter take effect at most once, even if messages are duplicated or late.
//
// A follower is a node that does not vote. It first gets a *forwarding token*, which is valid only at the voter process
// that issued it, and for four seconds. It sends the token with a numbered batch, and the voter responds with a
// *verdict*: the batch's result. There are three voters, p1 proposes, and `from: 1` means from p1.

import Testing

@testable import UnumCore

extension VoterFixture {
  /// The follower asks this voter for a forwarding token.
  fileprivate mutating func issueToken() throws -> ForwardingToken {
    let effects = receive(.tokenWanted, from: VoterFixture.follower)
    return try #require(effects.forwardingTokens.first)
  }

  /// The follower forwards a batch with one addition to this voter.
  fileprivate mutating func receiveBatch(
    number: UInt64, token: ForwardingToken, process: UInt64 = 1, timeout: Duration = .seconds(2)
  ) -> [Effect] {
    let id = ForwardID(process: process, number: number)
    let batch = ForwardedBatch(id: id, forwardingToken: token, timeout: timeout, operations: [.init(.add(1))])
    return receive(.forward(batch), from: VoterFixture.follower)
  }

  /// The proposer commits the batch that `effects` submit, on top of `state`.
  @discardableResult
  fileprivate mutating func commit(_ effects: [Effect], on state: inout ConsensusState) throws -> [Effect] {
    state = try state.next(applyingBatchIn: effects)
    return receive(.commit(state), from: 1)
  }
}

/// The voter's side.
struct ForwardDeduplicatorTests {
  @Test func `a batch is taken once, and its verdict is repeated until the forwarding token expires`() throws {
    var voter = VoterFixture.seated()
    var state = VoterFixture.state()
    let token = try voter.issueToken()
    let submitted = voter.receiveBatch(number: 1, token: token)

    let effects = voter.receiveBatch(number: 1, token: token)
    #expect(effects.messages.isEmpty)

    let committed = try voter.commit(submitted, on: &state)
    #expect(committed.verdicts == [.applied(before: VoterFixture.stamp)])
    #expect(committed.batches.isEmpty)
    // The verdict's datagram carries the new stamp, so that the follower shows it before it responds to its client.
    #expect(committed.sent(.consensus).map(\.message.stamp) == [state.stamp])

    // Just before the token expires.
    voter.advance(by: .milliseconds(3999))
    let again = voter.receiveBatch(number: 1, token: token)
    #expect(again.verdicts == committed.verdicts)
    #expect(again.batches.isEmpty)

    voter.advance(by: .milliseconds(1))
    let expired = voter.receiveBatch(number: 1, token: token)
    #expect(expired.verdicts == [.unknown(.timeout)])
    #expect(expired.batches.isEmpty)
  }

  @Test func `a batch with a long timeout gets its verdict after its forwarding token has expired`() throws {
    var voter = VoterFixture.seated()
    var state = VoterFixture.state()
    let token = try voter.issueToken()
    let submitted = voter.receiveBatch(number: 1, token: token, timeout: .seconds(30))

    var effects = voter.advance(by: .seconds(20))
    #expect(effects.verdicts.isEmpty)

    // A duplicate gets no response while the batch is in progress.
    effects = voter.receiveBatch(number: 1, token: token)
    #expect(effects.verdicts.isEmpty)

    try voter.commit(submitted, on: &state)
    effects = voter.receiveBatch(number: 1, token: token)
    #expect(effects.verdicts == [.applied(before: VoterFixture.stamp)])
  }

  @Test func `a forwarding token comes with its voter's view of all voters`() {
    var voter = VoterFixture.seated()
    voter.receiveGoodbye(from: Peer(2))

    let effects = voter.receive(.tokenWanted, from: VoterFixture.follower)

    #expect(effects.views == [VoterView(states: [.voting, .voting, .away], proposer: 1)])
  }

  @Test func `a batch with a token from before the voter's restart is refused as unknown`() throws {
    var voter = VoterFixture.seated(seed: 1)
    let oldToken = try voter.issueToken()
    var restarted = VoterFixture.seated(seed: 2)

    let effects = restarted.receiveBatch(number: 1, token: oldToken)

    #expect(effects.verdicts == [.unknown(.timeout)])
    #expect(effects.batches.isEmpty)
  }

  @Test func `a forwarding token that would last longer than any of ours is refused`() throws {
    var voter = VoterFixture.seated()
    var token = try voter.issueToken()
    token.expires = .distantFuture

    let effects = voter.receiveBatch(number: 1, token: token)

    #expect(effects.verdicts == [.unknown(.timeout)])
  }

  @Test func `a duplicate of an earlier batch is ignored, even after the token of a later batch has expired`() throws {
    var voter = VoterFixture.seated()
    var state = VoterFixture.state()
    let olderToken = try voter.issueToken()
    voter.advance(by: .seconds(2))
    let newerToken = try voter.issueToken()
    let first = voter.receiveBatch(number: 1, token: newerToken)
    try voter.commit(first, on: &state)
    let second = voter.receiveBatch(number: 2, token: olderToken)
    try voter.commit(second, on: &state)

    // Only the older token expires.
    voter.advance(by: .seconds(3))
    var effects = voter.receiveBatch(number: 1, token: newerToken)
    #expect(effects.messages.isEmpty)

    // Another follower, or this one after a restart, has its own numbers.
    effects = voter.receiveBatch(number: 1, token: newerToken, process: 2)
    #expect(effects.batches.count == 1)
  }

  @Test func `the verdict on an earlier batch is not kept for a later one`() throws {
    var voter = VoterFixture.seated()
    var state = VoterFixture.state()
    let token = try voter.issueToken()
    let first = voter.receiveBatch(number: 1, token: token)
    _ = voter.receiveBatch(number: 2, token: token)
    try voter.commit(first, on: &state)

    let effects = voter.receiveBatch(number: 2, token: token)

    #expect(effects.verdicts.isEmpty)
  }

  @Test func `a batch that found no room is not taken when it comes again`() throws {
    var voter = VoterFixture.seated { $0.maximumWaitingWrites = 1 }
    var state = VoterFixture.state()
    let token = try voter.issueToken()
    let ownWrite = voter.request(.add(1))

    let effects = voter.receiveBatch(number: 1, token: token)
    #expect(effects.verdicts == [.notApplied(.timeout)])

    try voter.commit(ownWrite, on: &state)
    let again = voter.receiveBatch(number: 1, token: token)
    #expect(again.verdicts == [.notApplied(.timeout)])
    #expect(again.batches.isEmpty)
  }

  @Test func `a voter that is about to leave honours its forwarding tokens, and gives no more usable ones`() throws {
    var voter = VoterFixture.seated()
    var state = VoterFixture.state()
    let token = try voter.issueToken()
    _ = voter.fixture.handle(.drainRequested)
    let submitted = voter.receiveBatch(number: 1, token: token)
    let committed = try voter.commit(submitted, on: &state)
    #expect(committed.verdicts == [.applied(before: VoterFixture.stamp)])

    // Followers do not use a token that names a problem.
    let laterToken = try voter.issueToken()
    #expect(laterToken.problem != nil)
    #expect(voter.status?.problem == nil)
  }

  @Test func `a voter whose disk has failed sends followers to the others`() throws {
    var voter = VoterFixture.seated()
    _ = voter.fixture.handle(.storeFailed("no room"))
    let token = try voter.issueToken()

    #expect(token.problem != nil)
  }

  @Test func `a forwarding token names the problem that keeps its voter from taking batches`() throws {
    var voter = VoterFixture(.blank)
    let token = try voter.issueToken()

    #expect(token.problem == .notBootstrapped)
  }
}

extension VoterFixture {
  /// A voter sends this follower a forwarding token.
  @discardableResult
  fileprivate mutating func receiveToken(_ token: ForwardingToken, view: VoterView = .healthy, from seat: Int)
    -> [Effect]
  {
    receive(.token(token, view), from: seat)
  }
}

/// The follower's side.
struct ForwarderTests {
  /// Only the voter checks a token's expiry, so any time will do.
  private func token(process: UInt64, problem: ConsensusProblem? = nil) -> ForwardingToken {
    ForwardingToken(process: process, expires: Instant(microseconds: 1), problem: problem)
  }

  /// A follower that has sent this change to p1.
  private func forwarding(_ change: ConsensusOperation.Change = .add(1), seed: UInt64 = 1) throws -> (
    VoterFixture, ForwardedBatch
  ) {
    var follower = VoterFixture(name: "follower", seed: seed)
    let effects = follower.request(change)
    #expect(effects.tokenRequests.count == 3, "one for each voter")
    let forward = try #require(follower.receiveToken(token(process: 1), from: 1).forwards.first)
    return (follower, forward)
  }

  @Test func `a verdict gives clients their results, and brings the forwarding token for those that wait`() throws {
    var (follower, forward) = try forwarding()

    var effects = follower.request(.add(2))
    effects += follower.request(.read)
    #expect(effects.messages.isEmpty)

    effects = follower.receive(
      .verdict(forward.id, .applied(before: VoterFixture.stamp), token(process: 2)), from: 1)
    #expect(effects.results == [.done(Stamp(generation: 4, value: 46))])

    let next = try #require(effects.forwards.first)
    #expect(next.id == ForwardID(process: forward.id.process, number: forward.id.number + 1))
    #expect(next.forwardingToken == token(process: 2))

    let refused = follower.receive(.verdict(next.id, .notApplied(.noSeat), token(process: 3)), from: 1)
    #expect(refused.results == [.notApplied(.noSeat), .notApplied(.noSeat)])
  }

  @Test func `a batch keeps its first forwarding token and its voter, and is unknown at the deadline`() throws {
    var (follower, forward) = try forwarding()
    var effects: [Effect] = []

    // Both voters keep offering new tokens until a millisecond before the deadline of two seconds.
    for _ in 0..<39 {
      effects += follower.receiveToken(token(process: 7), from: 1)
      effects += follower.receiveToken(token(process: 7), from: 2)
      effects += follower.advance(by: .milliseconds(50))
    }
    effects += follower.advance(by: .milliseconds(49))
    #expect(effects.messages.count > 5, "the batch is resent many times")
    #expect(effects.messages.allSatisfy { $0.message == .forward(forward) })
    #expect(effects.messages.allSatisfy { $0.to == Peer(1).address })
    #expect(effects.results.isEmpty)

    effects = follower.advance(by: .milliseconds(1))
    #expect(effects.results == [.unknown(.timeout)])

    effects = follower.advance(by: .seconds(1))
    #expect(effects.forwards.isEmpty)
  }

  /// The margin is a tenth of the client's timeout, but at most 300 ms.
  @Test(arguments: [
    (clientTimeout: Duration.seconds(1), voterTimeout: Duration.milliseconds(900)),
    (clientTimeout: .seconds(30), voterTimeout: .milliseconds(29_700)),
  ])
  func `the voter gets a little less time than the client gives`(clientTimeout: Duration, voterTimeout: Duration) {
    var follower = VoterFixture(name: "follower")
    follower.request(.add(1), within: clientTimeout)

    let effects = follower.receiveToken(token(process: 1), from: 1)

    #expect(effects.forwards.map(\.timeout) == [voterTimeout])
  }

  @Test func `a short timeout does not cut short the other operations of its batch`() {
    var follower = VoterFixture(name: "follower")
    for seconds in [1, 30, 2] { follower.request(.add(1), within: .seconds(seconds)) }

    let effects = follower.receiveToken(token(process: 1), from: 1)

    // The longest timeout, less the margin of 300 ms.
    #expect(effects.forwards.map(\.timeout) == [.milliseconds(29_700)])
  }

  @Test(arguments: [true, false])
  func `a batch ends early if its voter is silent for 5 s, or is the only one without a quorum`(isSilent: Bool) {
    var follower = VoterFixture(name: "follower")
    follower.request(.add(1), within: .seconds(60))

    follower.receiveToken(token(process: 1), from: 1)
    var effects = follower.advance(by: .milliseconds(4999))
    // This token shows that p2 is healthy.
    effects += follower.receiveToken(token(process: 2), from: 2)
    #expect(effects.results.isEmpty)

    if isSilent {
      effects = follower.advance(by: .milliseconds(1))
    } else {
      effects = follower.receiveToken(token(process: 1, problem: .noQuorum), from: 1)
    }
    #expect(effects.results == [.unknown(.voterChanged)])
  }

  @Test(arguments: [[1, 2], [2, 1]])
  func `of two voters with a quorum, a follower shows the view of the one that hears more`(order: [Int]) {
    var follower = VoterFixture(name: "follower")
    let partial = VoterView(states: [.cutOff, .voting, .voting], proposer: 1)

    for seat in order {
      let view = seat == 1 ? VoterView.healthy : partial
      follower.receiveToken(token(process: 1), view: view, from: seat)
    }

    #expect(follower.states == VoterView.healthy.states)
  }

  @Test func `an idle follower asks every two seconds, and shows what the best voter sees`() {
    var follower = VoterFixture(name: "follower")
    let majorityView = VoterView(states: [.voting, .voting, .cutOff], proposer: 1)
    let isolatedView = VoterView(states: [.cutOff, .cutOff, .cutOff], proposer: nil)
    follower.receiveToken(token(process: 1), view: majorityView, from: 1)

    follower.receiveToken(token(process: 2, problem: .noQuorum), view: isolatedView, from: 2)
    #expect(follower.states == majorityView.states)
    #expect(follower.status?.proposer == "p1")
    #expect(follower.status?.problem == nil)

    var effects = follower.advance(by: .milliseconds(1999))
    #expect(effects.messages.isEmpty)

    effects = follower.advance(by: .milliseconds(1))
    #expect(effects.messages.count == 3)

    // Nobody responds any more. The follower asks again, and the voters' views expire when they are five seconds old.
    effects = follower.advance(by: .milliseconds(500))
    #expect(effects.messages.count == 3)

    follower.advance(by: .milliseconds(2500))
    #expect(follower.states == [.cutOff, .cutOff, .cutOff])
    #expect(follower.status?.proposer == nil)

    effects = follower.request(.add(1))
    #expect(effects.results == [.notApplied(.noQuorum)])
  }

  @Test func `a follower shows a voter as away as soon as it knows that it is gone`() {
    var follower = VoterFixture(name: "follower")
    follower.receiveToken(token(process: 2), from: 2)

    let effects = follower.receiveGoodbye(from: Peer(1))

    #expect(effects.messages.count == 2, "a token request to each remaining voter")
    #expect(follower.states == [.voting, .away, .voting])
    #expect(follower.status?.proposer == nil)
  }

  @Test func `when its voter is gone a batch is unknown at once, and only later operations go to another`() throws {
    var (follower, _) = try forwarding()
    follower.request(.add(2))

    var effects = follower.receiveGoodbye(from: Peer(1))
    #expect(effects.results == [.unknown(.voterChanged)])

    effects = follower.receiveToken(token(process: 2), from: 2)
    #expect(effects.forwards.map(\.operations) == [[.init(.add(2))]])
  }

  @Test func `reads go to another voter when theirs is gone`() throws {
    var (follower, _) = try forwarding(.read)

    var effects = follower.receiveGoodbye(from: Peer(1))
    #expect(effects.results.isEmpty)

    effects = follower.receiveToken(token(process: 2), from: 2)
    #expect(effects.forwards.map(\.operations) == [[.init(.read)]])
  }

  @Test func `a verdict counts only for its own batch and process, and from its own voter`() throws {
    var (follower, forward) = try forwarding()
    let (_, ofOtherProcess) = try forwarding(seed: 2)
    let previousID = ForwardID(process: forward.id.process, number: forward.id.number - 1)
    func verdict(on id: ForwardID) -> ConsensusMessage { .verdict(id, .notApplied(.timeout), token(process: 2)) }

    var effects = follower.receive(verdict(on: ofOtherProcess.id), from: 1)
    effects += follower.receive(verdict(on: previousID), from: 1)
    effects += follower.receive(verdict(on: forward.id), from: 2)
    #expect(effects.results.isEmpty)

    effects = follower.receive(verdict(on: forward.id), from: 1)
    #expect(effects.results.count == 1)
  }

  @Test func `an operation that never got a forwarding token is not applied`() {
    var follower = VoterFixture(name: "follower")
    let otherFollower = VoterFixture.follower
    follower.fixture.join([otherFollower])

    var effects = follower.request(.add(1))
    // Neither token is usable: one is not from a voter, and the other names a problem.
    effects += follower.receive(.token(token(process: 1), .healthy), from: otherFollower)
    effects += follower.receiveToken(token(process: 1, problem: .notBootstrapped), from: 1)
    effects += follower.advance(by: .milliseconds(2500))

    #expect(effects.forwards.isEmpty)
    #expect(effects.results == [.notApplied(.notBootstrapped)])
  }

  @Test func `an old forwarding token is not used, because its voter may have died since`() throws {
    var (follower, forward) = try forwarding()
    follower.receive(.verdict(forward.id, .applied(before: VoterFixture.stamp), token(process: 2)), from: 1)
    // A follower uses a token only within 20 ms.
    follower.advance(by: .milliseconds(21))

    let effects = follower.request(.add(1))

    #expect(effects.tokenRequests.count == 3)
  }

  @Test(arguments: [
    (elapsed: Duration.milliseconds(1999), forwards: 1, tokenRequests: 0),
    (elapsed: .seconds(2), forwards: 0, tokenRequests: 3),
  ])
  func `a busy follower chooses its voter anew after two seconds`(elapsed: Duration, forwards: Int, tokenRequests: Int)
    throws
  {
    var follower = VoterFixture(name: "follower")
    follower.request(.add(1), within: .seconds(30))
    let forward = try #require(follower.receiveToken(token(process: 1), from: 1).forwards.first)
    follower.advance(by: elapsed)
    follower.request(.add(1))

    let effects = follower.receive(
      .verdict(forward.id, .applied(before: VoterFixture.stamp), token(process: 2)), from: 1)

    #expect(effects.forwards.count == forwards)
    #expect(effects.tokenRequests.count == tokenRequests)
  }

  private func response(to requestTime: Instant) -> ConsensusMessage {
    .forwardingToken(token(process: 1), .healthy, requestSentAt: requestTime)
  }

  @Test func `a late response to an earlier token request does not choose the voter`() throws {
    var follower = VoterFixture(name: "follower")
    let firstRequest = try #require(follower.request(.add(1)).tokenRequests.first)
    let forward = try #require(follower.receive(response(to: firstRequest), from: 1).forwards.first)
    follower.receive(.verdict(forward.id, .applied(before: VoterFixture.stamp), token(process: 2)), from: 1)
    follower.advance(by: .milliseconds(80))

    // The late response of p2 arrives both before and after the next operation.
    follower.receive(response(to: firstRequest), from: 2)
    let secondRequest = try #require(follower.request(.add(1)).tokenRequests.first)
    var effects = follower.receive(response(to: firstRequest), from: 2)
    #expect(effects.forwards.isEmpty)

    effects = follower.receive(response(to: secondRequest), from: 1)
    #expect(effects.messages.map(\.to) == [Peer(1).address])
  }

  @Test(arguments: [
    (timeout: Duration.milliseconds(50), forwards: 0),
    (timeout: .seconds(1), forwards: 1),
  ])
  func `a token counts although its request was resent, unless that operation has timed out`(
    timeout: Duration, forwards: Int
  ) throws {
    var follower = VoterFixture(name: "follower")
    let firstRequest = try #require(follower.request(.add(1), within: timeout).tokenRequests.first)

    let resent = follower.advance(by: .milliseconds(80)).tokenRequests
    try #require(!resent.isEmpty)

    follower.request(.add(1))
    let effects = follower.receive(response(to: firstRequest), from: 1)
    #expect(effects.forwards.count == forwards)
  }

  @Test func `after hearing that disks are lost, a follower asks again for the next operation`() {
    var follower = VoterFixture(name: "follower")
    follower.receiveToken(token(process: 1), from: 1)
    follower.advance(by: .seconds(2))
    follower.request(.add(1))

    var effects = follower.receiveToken(token(process: 1, problem: .disksLost), from: 1)
    #expect(effects.results == [.notApplied(.disksLost)])

    effects = follower.request(.add(1))
    #expect(effects.results.isEmpty)

    effects = follower.receiveToken(token(process: 1), from: 1)
    #expect(effects.forwards.count == 1)
  }
}
