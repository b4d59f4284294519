// What it takes to become a member: a newcomer must respond to our nonce at the address that it claims.
//
// If nobody responds there, or another process does, the newcomer gets a *notice*. A process responds *misdirected* to
// a ping for an address that it does not advertise. Peer 0 has the address of the node under test, and processes at one
// address are told apart by their incarnations.

import Testing

@testable import UnumCore

struct VerificationTests {
  @Test func `a newcomer is a member after it acked our nonce at its own address`() throws {
    var fixture = NodeFixture()

    let afterJoin = fixture.receiveJoin(from: Peer(1), nonce: 5)
    #expect(fixture.member(Peer(1)) == nil)

    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)
    let wrongNonce = ping.message.nonce &+ 1
    fixture.receive(.ack, from: Peer(1), nonce: wrongNonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1)) == nil)

    let effects = fixture.receiveAck(for: ping, from: Peer(1))
    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(
      effects.reports.contains(.memberChanged(name: "p1", Peer(1).address, from: nil, to: .alive, because: .joined)))
  }

  /// Our ack reaches the newcomer, so it lists us, and may ping us while we still verify the address that it claims.
  @Test(arguments: [[], [6, 7, 8]] as [[UInt64]])
  func `a newcomer that advertises a dead address gets a notice and is not listed, even if it pings us`(
    pingNonces: [UInt64]
  ) {
    var fixture = NodeFixture()
    var liar = Peer(1)
    let source = liar.address
    liar.address = Address(text: "10.99.99.99:7946")!

    var effects = fixture.receiveJoin(from: liar, source: source, nonce: 5)
    for nonce in pingNonces {
      effects += fixture.advance(by: .milliseconds(70))
      effects += fixture.receive(.ping(target: Peer(0).address), from: liar, source: source, nonce: nonce)
    }
    effects += fixture.advance(by: .seconds(3))

    #expect(fixture.status.members.count == 1)
    // The node pings the claimed address as often as the join pays for, and then sends a notice to the join's source.
    #expect(effects.sent(.ping, to: liar.address).count == 2)
    let notices = effects.sent(.notice)
    #expect(notices.map(\.to) == [source])
    #expect(notices.first?.message.body == .notice(.unreachable))
    #expect(notices.first?.message.nonce == 5)
  }

  /// Pings are 200 ms apart, so at 10 ms the second is 190 ms away. At 450 ms both are missed, and the verifier pauses.
  @Test(arguments: [(elapsedMs: 10, waitMs: 190), (elapsedMs: 450, waitMs: 0)])
  func `a stronger reason to verify an address waits for a scheduled ping, but ends a pause`(
    elapsedMs: Int, waitMs: Int
  ) {
    var verifier = AddressVerifier()
    var outbox = Outbox()
    verifier.verify(Peer(9).address, because: .reported(by: Peer(1).address), Context.withPeers(2))
    for time in 0...elapsedMs { _ = verifier.advance(Context.withPeers(2, at: .milliseconds(time)), into: &outbox) }
    verifier.verify(Peer(9).address, because: .recordNeeded, Context.withPeers(2, at: .milliseconds(elapsedMs)))

    #expect(verifier.deadline == start + .milliseconds(elapsedMs + waitMs))
  }

  @Test func `a verification that begins later does not postpone the ping of another`() {
    var verifier = AddressVerifier()
    let context = Context.withPeers(2)
    verifier.verify(Peer(1).address, because: .recordNeeded, context)

    verifier.verify(Peer(9).address, because: .reported(by: Peer(2).address), after: .seconds(1), context)

    #expect(verifier.deadline == start)
  }

  /// An earlier verdict would let an indirect ack list the address as one that only others can reach.
  @Test func `a reported address has missed our pings only when the second ping has timed out`() {
    var verifier = AddressVerifier()
    var outbox = Outbox()
    let address = Peer(9).address
    verifier.verify(address, because: .reported(by: Peer(1).address), Context.withPeers(2))

    // Pings are 200 ms apart.
    for time in [0, 200] { _ = verifier.advance(Context.withPeers(2, at: .milliseconds(time)), into: &outbox) }
    #expect(!verifier.hasMissedPings(address))

    _ = verifier.advance(Context.withPeers(2, at: .milliseconds(400)), into: &outbox)
    #expect(verifier.hasMissedPings(address))
  }

  @Test func `the verification of a member ends with the ack for our ping, and not with an earlier one`() {
    var verifier = AddressVerifier()
    var outbox = Outbox()
    let context = Context.withPeers(2)
    verifier.verify(Peer(1).address, because: .recordNeeded, context)
    _ = verifier.ackReceived(from: Peer(1).message(.ack).sender, context, into: &outbox)

    _ = verifier.advance(context, into: &outbox)
    #expect(outbox.sent.count == 1)

    _ = verifier.ackReceived(from: Peer(1).message(.ack).sender, context, into: &outbox)
    #expect(verifier.count == 0)
  }

  @Test func `a newcomer that advertises a member's address does not replace it, and gets a notice`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    var liar = Peer(1).withUnknownCookie
    liar.incarnation += 77
    liar.name = "liar"
    let afterJoin = fixture.receiveJoin(from: liar, source: Peer(2).address, nonce: 5)
    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)

    let effects = fixture.receiveAck(for: ping, from: Peer(1))

    #expect(fixture.member(Peer(1))?.name == "p1")
    #expect(fixture.member(Peer(1))?.incarnation == Peer(1).incarnation)
    #expect(effects.sent(.notice).map(\.to) == [Peer(2).address])
    #expect(effects.sent(.notice).first?.message.body == .notice(.taken))
  }

  @Test func `a newcomer is told that its address is taken if a ping there is misdirected`() throws {
    var fixture = NodeFixture()
    let afterJoin = fixture.receiveJoin(from: Peer(1), source: Peer(2).address, nonce: 5)
    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)

    let effects = fixture.receive(.misdirected, from: Peer(3), source: Peer(1).address, nonce: ping.message.nonce)

    #expect(effects.sent(.notice).first?.message.body == .notice(.taken))
    #expect(fixture.member(Peer(1)) == nil)
  }

  /// Behind a port mapping, a node's datagrams do not come from the address that it advertises.
  @Test func `a newcomer that responds at its address itself is not told that it is taken`() throws {
    var fixture = NodeFixture()
    let afterJoin = fixture.receiveJoin(from: Peer(1), source: Peer(2).address, nonce: 5)
    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)

    let effects = fixture.receiveAck(for: ping, from: Peer(1), source: Peer(2).address)

    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(effects.sent(.notice).isEmpty)
  }

  @Test func `a newcomer that claims the node's own address gets a notice`() throws {
    var fixture = NodeFixture()
    var impostor = Peer(0)
    impostor.incarnation = fixture.ownRecord.incarnation - 5

    let effects = fixture.receiveJoin(from: impostor, source: Peer(2).address, nonce: 5)

    #expect(effects.sent(.notice).map(\.to) == [Peer(2).address])
    #expect(fixture.ownRecord.incarnation == NodeFixture.wall, "the node keeps its first incarnation")
  }

  @Test func `a node reports it when the owner of its address says that the address is taken`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let join = fixture.resolveSeed(to: [Peer(5).address]).sent(.join)[0]

    // The owner advertises the same address as we do.
    var owner = Peer(0)
    owner.incarnation = fixture.ownRecord.incarnation - 5

    // A notice that responds to no join of ours is ignored.
    fixture.receive(.notice(.taken), from: owner, source: Peer(5).address, nonce: 99)
    #expect(fixture.node.health.state.addressComplaint == nil)

    fixture.receive(.notice(.taken), from: owner, source: Peer(5).address, nonce: join.message.nonce)
    #expect(fixture.node.health.state.addressComplaint == AddressComplaint(problem: .taken, reporter: Peer(5).address))
  }

  /// The last case is the control: a padded join draws both.
  @Test func `a claim in a short datagram draws neither a ping nor a notice`() {
    let cases: [(body: Message.Body, padded: Int, source: Peer, pings: Int, notices: Int)] = [
      (.gossip, padded: 0, source: Peer(90), pings: 0, notices: 0),
      (.gossip, padded: 0, source: Peer(1), pings: 0, notices: 0),
      (.join, padded: 0, source: Peer(90), pings: 0, notices: 0),
      (.join, padded: Wire.introductionSize, source: Peer(90), pings: 1, notices: 1),
    ]
    for (body, padded, source, pings, notices) in cases {
      var fixture = NodeFixture()
      var effects = fixture.receive(body, from: Peer(1), source: source.address, nonce: 5, padded: padded)
      effects += fixture.advance(by: .seconds(2))
      #expect(effects.sent(.ping, to: Peer(1).address).count == pings, "\(body) of \(padded) bytes")
      #expect(effects.sent(.notice).count == notices)
    }
  }

  @Test func `a ping to an address that never responded is as long as the ack that we want`() throws {
    var fixture = NodeFixture()

    let afterJoin = fixture.receiveJoin(from: Peer(1), nonce: 1)
    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)
    let ack = Peer(1).message(.ack, nonce: ping.message.nonce, rumours: [Peer(1).record()])
    #expect(ping.size == Wire.encode(ack, cluster: NodeFixture.cluster).count)

    // An ack without the record still proves the address, which then gets a longer ping.
    let longPings = fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce).sent(.ping, to: Peer(1).address)
    try #require(longPings.map(\.size) == [Wire.introductionSize])

    fixture.receiveAck(for: longPings[0], from: Peer(1))
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `a node that advertises its seed's address finds out that the address is taken`() throws {
    var fixture = NodeFixture { $0.seeds = ["seed"] }

    let resolved = fixture.resolveSeed(to: [Peer(0).address])
    let join = try #require(resolved.sent(.join, to: Peer(0).address).first)
    #expect(fixture.status.state.waitReason != nil, "the node is not ready")

    var owner = Peer(0)
    owner.incarnation = fixture.ownRecord.incarnation + 5
    fixture.receive(.notice(.taken), from: owner, source: owner.address, nonce: join.message.nonce)
    #expect(fixture.node.health.state.addressComplaint == AddressComplaint(problem: .taken, reporter: owner.address))
    #expect(fixture.status.state.waitReason != nil, "the node is not ready")
  }

  @Test func `a member that restarted is recognised after its first ping`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding[0].cookie = 0xABCD
    let restarted = fixture.responding[0]

    // The new cookie is unknown, and the ping's bytes pay only for our verifying ping, not for an ack as well.
    let first = fixture.receivePing(from: restarted, nonce: 5)
    #expect(first.sent.map(\.message.body) == [.ping(target: restarted.address)])

    fixture.advance(by: .milliseconds(10))
    let second = fixture.receivePing(from: restarted, nonce: 6)
    #expect(second.sent(.ack).count == 1)
  }

  /// Our record and the accusation could use up all the bytes that its join pays for.
  @Test func `a member that restarts is pinged at its first join, however long the names are`() {
    var fixture = NodeFixture(name: String(repeating: "s", count: Wire.maximumNameLength))
    var peer = Peer(1)
    peer.name = String(repeating: "p", count: Wire.maximumNameLength)
    fixture.join([peer], responding: false)
    fixture.advance(until: peer, is: .dead, within: .seconds(20))
    peer = peer.inNextIncarnation.withUnknownCookie

    let effects = fixture.receiveJoin(from: peer, nonce: 5)

    #expect(effects.sent(.ping, to: peer.address).count == 1)
  }

  @Test func `a silent newcomer is pinged twice in 0.4 s, even by an otherwise idle node`() {
    var fixture = NodeFixture()

    let first = fixture.receiveJoin(from: Peer(1), nonce: 1)
    #expect(first.sent(.ping, to: Peer(1).address).count == 1)

    let timeline = fixture.timeline(.seconds(2))
    #expect(timeline.sendTimes(of: .ping) == [200])
    #expect(timeline.sendTimes(of: .notice) == [400])
  }

  @Test func `a newcomer that restarts while it is verified is admitted without a notice`() throws {
    var fixture = NodeFixture()
    var newer = Peer(1)
    let afterJoin = fixture.receiveJoin(from: newer, nonce: 7)
    let ping = try #require(afterJoin.sent(.ping, to: newer.address).first)
    newer.incarnation += 1

    let afterAck = fixture.receiveAck(for: ping, from: newer)

    #expect(afterAck.sent(.notice).isEmpty)
    #expect(fixture.member(newer)?.incarnation == newer.incarnation)
  }

  @Test func `a misdirected response counts only from the address that was pinged`() throws {
    var fixture = NodeFixture()
    let afterJoin = fixture.receiveJoin(from: Peer(1), source: Peer(2).address, nonce: 5)
    let ping = try #require(afterJoin.sent(.ping, to: Peer(1).address).first)
    for source in [Peer(3).address, Peer(2).address, Peer(1).address.with(port: 7947)] {
      let forged = fixture.receive(.misdirected, from: Peer(3), source: source, nonce: ping.message.nonce)
      #expect(forged.sent(.notice).isEmpty)
    }

    // Nor does it count if its sender is the very node that we pinged.
    let fromOwner = fixture.receive(.misdirected, from: Peer(1), nonce: ping.message.nonce)
    #expect(fromOwner.sent(.notice).isEmpty)

    let real = fixture.receive(.misdirected, from: Peer(3), source: Peer(1).address, nonce: ping.message.nonce)
    #expect(real.sent(.notice).map(\.to) == [Peer(2).address])
  }

  @Test func `a member that sends a newer incarnation is asked for its record at once`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    var peer = Peer(1)
    peer.incarnation += 1_000

    let afterGossip = fixture.receive(from: peer)
    let ping = try #require(afterGossip.sent(.ping, to: peer.address).first)
    #expect(ping.message.sender.wantsIntroduction)
    // The new incarnation is listed only with a whole record, which has a name and a port.
    #expect(fixture.member(peer)?.incarnation == Peer(1).incarnation)

    fixture.receiveAck(for: ping, from: peer)
    #expect(fixture.member(peer)?.incarnation == peer.incarnation)

    let later = fixture.receive(from: peer)
    #expect(later.sent(.ping, to: peer.address).isEmpty)
  }

  // MARK: Without a node

  /// Verifies an address that two senders claim, and returns the notices that go out if nobody responds there.
  /// `join` is the nonce of the sender's join.
  private static func notices(after claims: [(source: Address, join: UInt64)]) -> [(to: Address, nonce: UInt64)] {
    var context = NodeFixture.settled(peers: 1).node.context
    var verifier = AddressVerifier()
    for (source, join) in claims {
      let claim = AddressVerifier.Claim(incarnation: 5, source: source, join: join, credit: 300)
      verifier.verify(Peer(9).address, because: .claimed, claim: claim, context)
    }
    var outbox = Outbox()
    for _ in 0..<40 {
      _ = verifier.advance(context, into: &outbox)
      context.now.monotonic = context.now.monotonic + .milliseconds(50)
    }
    return outbox.datagrams.compactMap { datagram in
      guard case .notice = datagram.body else { return nil }
      return (datagram.destination, datagram.nonce)
    }
  }

  @Test func `when two senders claim one address the first gets the notice, with its last join's nonce`() {
    let first = Peer(7).address
    let second = Peer(8).address

    let afterRetry = Self.notices(after: [(first, join: 1), (second, join: 2), (first, join: 3)])
    #expect(afterRetry.map(\.to) == [first])
    #expect(afterRetry.map(\.nonce) == [3])
    let withoutRetry = Self.notices(after: [(first, join: 1), (second, join: 2)])
    #expect(withoutRetry.map(\.to) == [first])
    #expect(withoutRetry.map(\.nonce) == [1])
  }

  /// The wait is at least 200 ms, and at most a second.
  @Test(arguments: [
    (roundTripMs: 5, waitMs: 200...200),
    (roundTripMs: 300, waitMs: 300...1_000),
    (roundTripMs: 900, waitMs: 900...1_000),
  ])
  func `a second ping waits for as long as members' acks take`(roundTripMs: Int, waitMs: ClosedRange<Int>) throws {
    var context = Context.withPeers(3)
    let index = context.members.index(of: Peer(1).address)!
    for second in 1...50 {
      context.members.ackReceived(fromMemberAt: index, after: .milliseconds(roundTripMs), at: start + .seconds(second))
    }
    var verifier = AddressVerifier()
    var pingTimes: [Int] = []
    verifier.verify(Peer(9).address, because: .reported(by: Peer(1).address), context)

    for millisecond in 0..<1_500 {
      context.now.monotonic = start + .milliseconds(millisecond)
      var outbox = Outbox()
      _ = verifier.advance(context, into: &outbox)
      if !outbox.datagrams.isEmpty { pingTimes.append(millisecond) }
    }

    try #require(pingTimes.count == 2)
    #expect(pingTimes[0] == 0)
    #expect(waitMs.contains(pingTimes[1]))
  }
}
