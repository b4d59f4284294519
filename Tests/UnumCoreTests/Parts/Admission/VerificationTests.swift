// What it takes to become a member: a newcomer must respond to our nonce at the address that it claims.

import Testing

@testable import UnumCore

struct VerificationTests {
  private static func notices(_ effects: [Effect]) -> [(to: Address, body: Message.Body, nonce: UInt64)] {
    effects.sent(.notice).map { ($0.to, $0.message.body, $0.message.nonce) }
  }

  @Test func `a newcomer is a member after it acked our nonce at its own address`() throws {
    var fixture = NodeFixture()
    let asked = fixture.receive(
      .join, from: Peer(1), nonce: 5, rumours: [Peer(1).record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    #expect(fixture.member(Peer(1)) == nil)
    let ping = try #require(asked.sent(.ping, to: Peer(1).address).first)
    fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce &+ 1, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1)) == nil)
    let effects = fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(
      effects.reports.contains(.memberChanged(name: "p1", Peer(1).address, from: nil, to: .alive, because: .joined)))
  }

  /// Our acks reach it, so that it lists us, and may ping us while we still ask at the address that it claims.
  @Test(arguments: [[], [6, 7, 8]] as [[UInt64]])
  func `a newcomer that advertises a dead address gets a notice and is not listed, even if it pings us`(
    pings: [UInt64]
  ) {
    var fixture = NodeFixture()
    var liar = Peer(1)
    let source = liar.address
    liar.address = Address(ipv4: 0x0A63_6363, port: 7946)
    var effects = fixture.receive(
      .join, from: liar, source: source, nonce: 5, rumours: [liar.record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    for nonce in pings {
      effects += fixture.advance(by: .milliseconds(70))
      effects += fixture.receive(.ping(target: Peer(0).address), from: liar, source: source, nonce: nonce)
    }
    effects += fixture.advance(by: .seconds(3))
    #expect(fixture.status.members.count == 1)
    // The node asks at the claimed address as often as the claim pays for, and then tells the address where it came
    // from.
    #expect(effects.sent(.ping, to: liar.address).count == 2)
    let notices = Self.notices(effects)
    #expect(notices.map(\.to) == [source])
    #expect(notices.first?.body == .notice(.unreachable))
    #expect(notices.first?.nonce == 5)
  }

  @Test(arguments: [(10, 190), (450, 0)])
  func `a better reason to verify an address waits for a ping that is under way, but ends a rest`(after: Int, wait: Int)
  {
    var verifications = AddressVerifier()
    var outbox = Outbox()
    verifications.verify(Peer(9).address, because: .reported(by: Peer(1).address), Context.withPeers(2))
    for time in 0...after { _ = verifications.advance(Context.withPeers(2, at: .milliseconds(time)), into: &outbox) }
    verifications.verify(Peer(9).address, because: .recordNeeded, Context.withPeers(2, at: .milliseconds(after)))
    #expect(verifications.deadline == start + .milliseconds(after + wait))
  }

  @Test func `a question about a member ends with the ack for our ping, and not with an earlier one`() {
    var verifications = AddressVerifier()
    var outbox = Outbox()
    let context = Context.withPeers(2)
    verifications.verify(Peer(1).address, because: .recordNeeded, context)
    _ = verifications.ackReceived(from: Peer(1).message(.ack).sender, context, into: &outbox)
    _ = verifications.advance(context, into: &outbox)
    #expect(outbox.sent.count == 1)
    _ = verifications.ackReceived(from: Peer(1).message(.ack).sender, context, into: &outbox)
    #expect(verifications.count == 0)
  }

  @Test func `a newcomer that advertises a member's address does not replace it, and gets a notice`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    var liar = Peer(1)
    liar.incarnation += 77
    liar.name = "liar"
    liar.cookie = 1
    let contact = fixture.receive(
      .join, from: liar, source: Peer(2).address, nonce: 5, rumours: [liar.record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    let ping = try #require(contact.sent(.ping, to: Peer(1).address).first)
    let effects = fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1))?.name == "p1")
    #expect(fixture.member(Peer(1))?.incarnation == Peer(1).incarnation)
    #expect(Self.notices(effects).map(\.to) == [Peer(2).address])
    #expect(Self.notices(effects).first?.body == .notice(.taken))
  }

  @Test func `a newcomer is told that its address is taken if a ping there is misdirected`() throws {
    var fixture = NodeFixture()
    let contact = fixture.receive(
      .join, from: Peer(1), source: Peer(2).address, nonce: 5, rumours: [Peer(1).record()],
      wantsIntroduction: true, padded: Wire.introductionSize)
    let ping = try #require(contact.sent(.ping, to: Peer(1).address).first)
    let effects = fixture.receive(.misdirected, from: Peer(3), source: Peer(1).address, nonce: ping.message.nonce)
    #expect(Self.notices(effects).first?.body == .notice(.taken))
    #expect(fixture.member(Peer(1)) == nil)
  }

  /// Behind a port mapping its datagrams come from another address than the one at which it responds.
  @Test func `a newcomer that responds at its address itself is not told that it is taken`() throws {
    var fixture = NodeFixture()
    let contact = fixture.receive(
      .join, from: Peer(1), source: Peer(2).address, nonce: 5, rumours: [Peer(1).record()],
      wantsIntroduction: true, padded: Wire.introductionSize)
    let ping = try #require(contact.sent(.ping, to: Peer(1).address).first)
    let effects = fixture.receive(
      .ack, from: Peer(1), source: Peer(2).address, nonce: ping.message.nonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(Self.notices(effects).isEmpty)
  }

  @Test func `a newcomer that claims the node's own address gets a notice`() throws {
    var fixture = NodeFixture()
    var impostor = Peer(0)
    impostor.incarnation = fixture.ownRecord.incarnation - 5
    let effects = fixture.receive(
      .join, from: impostor, source: Peer(2).address, nonce: 5, rumours: [impostor.record()],
      wantsIntroduction: true, padded: Wire.introductionSize)
    #expect(Self.notices(effects).map(\.to) == [Peer(2).address])
    #expect(fixture.ownRecord.incarnation == NodeFixture.wall)
  }

  @Test func `a node reports it when the owner of its address says that the address is taken`() {
    // The notice names our own advertised address as its sender.
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let contact = fixture.handle(.resolved(seed: 0, [Peer(5).address], failure: nil)).sent(.join)[0]
    var owner = Peer(0)
    owner.incarnation = fixture.ownRecord.incarnation - 5
    // A notice that responds to no join of ours is ignored.
    fixture.receive(.notice(.taken), from: owner, source: Peer(5).address, nonce: 99)
    #expect(fixture.node.health.state.addressComplaint == nil)
    fixture.receive(.notice(.taken), from: owner, source: Peer(5).address, nonce: contact.message.nonce)
    #expect(fixture.node.health.state.addressComplaint == AddressComplaint(problem: .taken, reporter: Peer(5).address))
  }

  @Test func `a claim in a short datagram draws neither a ping nor a notice`() {
    for (body, padded, isSelf, pings) in [
      (Message.Body.gossip, 0, false, 0), (.join, 0, false, 0), (.join, Wire.introductionSize, false, 1),
      (.gossip, 0, true, 0),
    ] {
      var fixture = NodeFixture()
      let source = isSelf ? Peer(1).address : Peer(90).address
      var effects = fixture.receive(body, from: Peer(1), source: source, nonce: 5, padded: padded)
      effects += fixture.advance(by: .seconds(2))
      #expect(effects.sent(.ping, to: Peer(1).address).count == pings, "\(body) of \(padded) bytes")
      #expect(effects.sent(.notice).count == (padded > 0 ? 1 : 0))
    }
  }

  @Test func `a ping to an address that never responded is as long as the ack that we want`() throws {
    var fixture = NodeFixture()
    let asked = fixture.receive(
      .join, from: Peer(1), nonce: 1, rumours: [Peer(1).record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    let ping = try #require(asked.sent(.ping, to: Peer(1).address).first)
    let ack = Peer(1).message(.ack, nonce: ping.message.nonce, rumours: [Peer(1).record()])
    #expect(ping.size == Wire.encode(ack, cluster: NodeFixture.cluster).count)
    // If the record does not fit all the same, the address has earned a longer one.
    let long = fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce).sent(.ping, to: Peer(1).address)
    #expect(long.map(\.size) == [Wire.introductionSize])
    fixture.receive(.ack, from: Peer(1), nonce: try #require(long.first).message.nonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
  }

  @Test func `a node that advertises its seed's address finds out that the address is taken`() throws {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let resolved = fixture.handle(.resolved(seed: 0, [Peer(0).address], failure: nil))
    let contact = try #require(resolved.sent(.join, to: Peer(0).address).first)
    #expect(fixture.status.state.waitReason != nil)
    var owner = Peer(0)
    owner.incarnation = fixture.ownRecord.incarnation + 5
    fixture.receive(.notice(.taken), from: owner, source: owner.address, nonce: contact.message.nonce)
    #expect(fixture.node.health.state.addressComplaint == AddressComplaint(problem: .taken, reporter: owner.address))
    #expect(fixture.status.state.waitReason != nil)
  }

  @Test func `a member that restarted is recognised after its first ping`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding[0].cookie = 0xABCD
    let restarted = fixture.responding[0]
    let first = fixture.receive(.ping(target: Peer(0).address), from: restarted, nonce: 5)
    #expect(first.sent.map(\.message.body) == [.ping(target: restarted.address)])
    fixture.advance(by: .milliseconds(10))
    #expect(fixture.receive(.ping(target: Peer(0).address), from: restarted, nonce: 6).sent(.ack).count == 1)
  }

  /// Our record and the accusation could use up all the bytes that its join pays for.
  @Test func `a member that restarts is pinged at its first join, however long the names are`() {
    var fixture = NodeFixture(name: String(repeating: "s", count: Wire.maximumNameLength))
    var peer = Peer(1)
    peer.name = String(repeating: "p", count: Wire.maximumNameLength)
    fixture.join([peer], responding: false)
    #expect(fixture.advance(atMost: .seconds(20)) { $0.member(peer)?.status == .dead })
    peer.incarnation = peer.incarnation + 1
    peer.cookie = 1
    let effects = fixture.receive(
      .join, from: peer, nonce: 5, rumours: [peer.record()], wantsIntroduction: true, padded: Wire.introductionSize)
    #expect(effects.sent(.ping, to: peer.address).count == 1)
  }

  @Test func `a silent newcomer is pinged twice in 0.4 s, even by an otherwise idle node`() {
    var fixture = NodeFixture()
    let first = fixture.receive(
      .join, from: Peer(1), nonce: 1, rumours: [Peer(1).record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
    #expect(first.sent(.ping, to: Peer(1).address).count == 1)
    let line = fixture.timeline(.seconds(2))
    #expect(line.filter { ![$0.effect].sent(.ping).isEmpty }.map(\.at) == [200])
    #expect(line.filter { ![$0.effect].sent(.notice).isEmpty }.map(\.at) == [400])
  }

  @Test func `a newcomer that restarts while it is verified is admitted without a notice`() throws {
    var fixture = NodeFixture()
    var newer = Peer(1)
    let contact = fixture.receive(
      .join, from: newer, nonce: 7, rumours: [newer.record()], wantsIntroduction: true, padded: Wire.introductionSize)
    let ping = try #require(contact.sent(.ping, to: newer.address).first)
    newer.incarnation += 1
    let afterAck = fixture.receive(.ack, from: newer, nonce: ping.message.nonce, rumours: [newer.record()])
    #expect(afterAck.sent(.notice).isEmpty)
    #expect(fixture.member(newer)?.incarnation == newer.incarnation)
  }

  @Test func `a misdirected response counts only from the address that was pinged`() throws {
    var fixture = NodeFixture()
    let contact = fixture.receive(
      .join, from: Peer(1), source: Peer(2).address, nonce: 5, rumours: [Peer(1).record()],
      wantsIntroduction: true, padded: Wire.introductionSize)
    let ping = try #require(contact.sent(.ping, to: Peer(1).address).first)
    for source in [Peer(3).address, Peer(2).address, Peer(1).address.with(port: 7947)] {
      let forged = fixture.receive(.misdirected, from: Peer(3), source: source, nonce: ping.message.nonce)
      #expect(forged.sent(.notice).isEmpty)
    }
    // Nor does the owner of an address deny itself.
    #expect(fixture.receive(.misdirected, from: Peer(1), nonce: ping.message.nonce).sent(.notice).isEmpty)
    let real = fixture.receive(.misdirected, from: Peer(3), source: Peer(1).address, nonce: ping.message.nonce)
    #expect(real.sent(.notice).map(\.to) == [Peer(2).address])
  }

  @Test func `a member that sends a newer incarnation is asked for its record at once`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    var peer = Peer(1)
    peer.incarnation += 1_000
    let ping = try #require(fixture.receive(from: peer).sent(.ping, to: peer.address).first)
    #expect(ping.message.sender.wantsIntroduction)
    // The member must send its record: an incarnation without a name and a port is not one.
    #expect(fixture.member(peer)?.incarnation == Peer(1).incarnation)
    fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
    #expect(fixture.member(peer)?.incarnation == peer.incarnation)
    #expect(fixture.receive(from: peer).sent(.ping, to: peer.address).isEmpty)
  }

  // MARK: Without a node

  /// Verifies an address that two senders claim, and returns the notices that go out if nobody responds there.
  private static func notices(after claims: [(source: Address, join: UInt64)]) -> [(to: Address, nonce: UInt64)] {
    var context = NodeFixture.settled(peers: 1).node.context
    var verifications = AddressVerifier()
    for (source, join) in claims {
      let claim = AddressVerifier.Claim(incarnation: 5, source: source, join: join, credit: 300)
      verifications.verify(Peer(9).address, because: .claimed, claim: claim, context)
    }
    var outbox = Outbox()
    for _ in 0..<40 {
      _ = verifications.advance(context, into: &outbox)
      context.now.monotonic = context.now.monotonic + .milliseconds(50)
    }
    return outbox.datagrams.compactMap { datagram in
      guard case .notice = datagram.body else { return nil }
      return (datagram.destination, datagram.nonce)
    }
  }

  @Test func `when two senders claim one address the first gets the notice, with its last join's nonce`() {
    let told = Self.notices(after: [(Peer(7).address, 1), (Peer(8).address, 2), (Peer(7).address, 3)])
    #expect(told.map(\.to) == [Peer(7).address])
    #expect(told.map(\.nonce) == [3])
    let unmoved = Self.notices(after: [(Peer(7).address, 1), (Peer(8).address, 2)])
    #expect(unmoved.map(\.to) == [Peer(7).address])
    #expect(unmoved.map(\.nonce) == [1])
  }

  @Test(arguments: [5, 300, 900]) func `a second ping waits for as long as members' acks take`(roundTrip: Int) {
    var context = Context.withPeers(3)
    let index = context.members.index(of: Peer(1).address)!
    for second in 1...50 {
      context.members.ackReceived(
        fromMemberAt: index, after: .milliseconds(roundTrip), at: Instant(microseconds: Int64(second) * 1_000_000))
    }
    var verifications = AddressVerifier()
    var pings = [Int]()
    verifications.verify(Peer(9).address, because: .reported(by: Peer(1).address), context)
    for millisecond in 0..<1_500 {
      context.now.monotonic = Instant(microseconds: Int64(millisecond) * 1_000)
      var outbox = Outbox()
      _ = verifications.advance(context, into: &outbox)
      if outbox.datagrams.count > 0 { pings.append(millisecond) }
    }
    #expect(pings.count == 2 && pings[0] == 0, "\(pings)")
    #expect(pings[1] >= max(200, roundTrip) && pings[1] <= (roundTrip < 100 ? 200 : 1_000), "\(pings)")
  }
}
