// After a start, a voter is ready and authoritative only once its stamp is confirmed: by a poll, by a round, or by a
// voter that is itself confirmed. `Tests/Models/confirmation.py` shows why each condition is needed.
//
// The node under test is the voter p0 of three. Peers 1 and 2 are the other voters, and peer 9 is a follower.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// Whether the node would tell the follower that it may start from the node's stamp.
  fileprivate var vouchesForValue: Bool {
    var fork = self
    let acks = fork.receivePing(from: VoterFixture.follower.nonAuthoritative).sent(.ack)
    return acks.map(\.message.sender.isAuthoritative) == [true]
  }
}

struct ConfirmationTests {
  private static let agreed = VoterFixture.stamp
  private static let older = Stamp(generation: 2, value: 44)
  private static let newer = Stamp(generation: 4, value: 46)

  /// A voter that has just started and has met nobody. Its last vote is for `voted`.
  private static func restarted(showing shown: Stamp = agreed, voted: Stamp = agreed) -> NodeFixture {
    let votes = VoterFixture.record(VoterFixture.disk(0), VoterFixture.state(stamp: voted))
    return NodeFixture(name: "p0", restored: shown, votes: votes) { $0.voters = VoterSet(["p0", "p1", "p2"]) }
  }

  private static func expectConfirmed(_ fixture: NodeFixture, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(fixture.node.state == .ready(.synchronised), sourceLocation: sourceLocation)
    #expect(fixture.vouchesForValue, sourceLocation: sourceLocation)
  }

  private static func expectWaiting(_ fixture: NodeFixture, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(fixture.node.state.unreadyReason == .starting, sourceLocation: sourceLocation)
    #expect(!fixture.vouchesForValue, sourceLocation: sourceLocation)
  }

  @Test func `a new follower that an unconfirmed voter has brought the value waits a minute for a majority`() {
    var follower = NodeFixture {
      $0.voters = VoterSet(["p0", "p1", "p2"])
      $0.size = 5
    }
    follower.join([Peer(1).holding(Self.agreed).nonAuthoritative])

    follower.advance(by: .seconds(59))
    #expect(follower.node.state.unreadyReason == .withoutMajority(met: 2, needed: 3))

    follower.advance(by: .seconds(2))
    #expect(follower.node.state.valueState == .cutOff)
  }

  // MARK: What confirms

  @Test func `a commit confirms a voter`() {
    var voter = VoterFixture()
    Self.expectWaiting(voter.fixture)

    voter.receive(.commit(VoterFixture.state()), from: 1)

    Self.expectConfirmed(voter.fixture)
  }

  @Test func `a poll confirms a voter, without any client`() {
    var voter = VoterFixture()

    voter.respondToPolls(with: VoterFixture.pollResponse(seat: 2, VoterFixture.state()), from: Peer(2))
    voter.advance(by: .seconds(2))

    Self.expectConfirmed(voter.fixture)
  }

  @Test func `a voter that waits still votes, and asks for a round`() {
    var voter = VoterFixture()
    let next = VoterFixture.state(round: 6, stamp: Self.newer)

    let effects = voter.receive(.accept(VoterFixture.ballot, next), from: 1) + voter.advance(by: .seconds(1))

    #expect(effects.votes.first?.state == next)
    #expect(!effects.batches.isEmpty)
    #expect(!effects.prepares.isEmpty)
    Self.expectWaiting(voter.fixture)
  }

  @Test(arguments: [agreed, newer]) func `a confirmed voter's stamp confirms a voter`(stamp: Stamp) {
    var fixture = Self.restarted(showing: Self.older)

    fixture.join([Peer(1).holding(stamp)])
    #expect(fixture.node.stamp == stamp)
    Self.expectConfirmed(fixture)

    fixture.join([Peer(2).holding(Self.older)])
    Self.expectConfirmed(fixture)
  }

  @Test(arguments: [
    VoterFixture.follower.holding(agreed), Peer(2).holding(agreed).nonAuthoritative, Peer(2).holding(older),
    Peer(2).holding(Stamp(generation: Stamp.maximumGeneration, value: 1)),
  ])
  func `a follower, an unconfirmed voter, and a stamp below our vote or above the ceiling confirm nothing`(peer: Peer) {
    var voter = VoterFixture()

    voter.fixture.receive(from: peer)

    Self.expectWaiting(voter.fixture)
  }

  @Test func `a voter with an emptied disk confirms nothing, even if our last vote is for the initial stamp too`() {
    var fixture = Self.restarted(showing: .initial, voted: .initial)

    fixture.join([Peer(1)])

    Self.expectWaiting(fixture)
  }

  @Test func `a late datagram from a voter's earlier process confirms nothing`() {
    var voter = VoterFixture()
    var earlier = Peer(1).holding(Self.agreed)
    earlier.incarnation -= 1

    voter.fixture.receive(from: earlier)
    voter.receive(.commit(VoterFixture.state()), from: earlier)

    Self.expectWaiting(voter.fixture)
  }

  // MARK: The wait

  @Test func `a voter that lists a majority waits for three seconds after its other waits, and is then cut off`() {
    var fixture = Self.restarted()
    fixture.join([Peer(1).nonAuthoritative])

    fixture.advance(by: .milliseconds(1_500 + 2_999))
    Self.expectWaiting(fixture)

    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.state == .ready(.cutOff))
    #expect(!fixture.vouchesForValue)
  }

  @Test func `a voter without a majority goes on at once, and stays cut off until it is confirmed`() {
    var fixture = Self.restarted()

    fixture.advance(by: .milliseconds(1_500))
    #expect(fixture.node.state == .ready(.cutOff))

    let effects = fixture.join(Peer.numbered(1...2).map(\.nonAuthoritative)) + fixture.advance(by: .seconds(10))
    #expect(effects.states == [])
    #expect(!fixture.vouchesForValue)

    fixture.receive(.consensus(.commit(VoterFixture.state())), from: Peer(1))
    Self.expectConfirmed(fixture)
  }

  @Test(arguments: [older, agreed])
  func `a voter with a vote for a later stamp has no value for readers while it waits`(shown: Stamp) {
    var fixture = Self.restarted(showing: shown)
    fixture.join([Peer(1).nonAuthoritative])

    fixture.advance(by: .milliseconds(4_499))
    #expect(fixture.node.state.withholdsValue == (shown == Self.older))

    fixture.advance(by: .milliseconds(1))
    #expect(!fixture.node.state.withholdsValue)
  }

  // MARK: Who is exempt

  @Test func `a follower needs no confirmation`() {
    let follower = VoterFixture(name: "follower")

    Self.expectConfirmed(follower.fixture)
  }

  /// Otherwise a voter with an emptied disk would confirm the others with a follower's old stamp.
  @Test func `a voter of a new cluster is exempt, but vouches for no written stamp that it hears of`() {
    var voter = VoterFixture(.blank)
    #expect(voter.fixture.node.state.valueState == .ready)
    #expect(voter.fixture.vouchesForValue)

    let acks = voter.fixture.receivePing(from: VoterFixture.follower.holding(Self.older)).sent(.ack)

    #expect(acks.map(\.message.stamp) == [Self.older])
    #expect(acks.map(\.message.sender.isAuthoritative) == [false])
    #expect(voter.fixture.node.state.valueState == .cutOff)
  }

  @Test func `a poll's response from beyond the bootstrap ends the exemption`() {
    var voter = VoterFixture(.blank)

    voter.respondToPolls(with: VoterFixture.pollResponse(seat: 1, VoterFixture.state()), from: Peer(1))

    #expect(voter.fixture.node.state.valueState == .cutOff)
    #expect(!voter.fixture.vouchesForValue)
  }

  // MARK: Whole clusters

  @Test func `voters that are all killed right after a write are ready only with that write`() {
    let names = ["a", "b", "c"]
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(names) }
    harness.startCluster(names)
    harness.run(.seconds(10))
    harness.set("a", 0)
    harness.run(.seconds(5))
    harness.set("a", 1)
    let wasAgreed = harness.run(atMost: .seconds(1)) { $0["a"].stamp.value == 1 }
    #expect(wasAgreed)
    #expect(harness.disk(of: "c")?.stamp.value == 0)

    harness.crash("a")
    harness.start("b", seeds: ["c"])
    harness.start("c", seeds: ["b"])
    let isAnswering = harness.run(atMost: .seconds(10)) {
      !$0["b"].state.withholdsValue || !$0["c"].state.withholdsValue
    }
    let first = harness[harness["b"].state.withholdsValue ? "c" : "b"]

    #expect(isAnswering)
    #expect(first.stamp.value == 1)
    #expect(first.state == .ready(.synchronised))
  }
}
