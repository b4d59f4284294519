// How a node rate-limits unverified peers, and challenges newcomers during a flood.

import Testing

@testable import UnumCore

struct SourceRateLimiterTests {
  /// A stage whose share for unverified peers is used up, by sources that never come again.
  private func flooded(_ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture(change)
    flood(&fixture)
    return fixture
  }

  private func flood(_ fixture: inout NodeFixture) {
    for number in 0..<400 { fixture.receive(.join, from: Peer(20_000 + number), nonce: 1) }
    #expect(fixture.node.outbox.counters.dropCount(.flood) >= 200)
  }

  private func sendJoin(_ fixture: inout NodeFixture, from peer: Peer, source: Address? = nil, nonce: UInt64 = 5)
    -> [Effect]
  {
    fixture.receive(
      .join, from: peer, source: source, nonce: nonce, rumours: [peer.record()], wantsIntroduction: true,
      padded: Wire.introductionSize
    )
  }

  @Test func `a newcomer that finds no room is challenged, and admitted when it responds`() throws {
    var fixture = flooded()
    let asked = sendJoin(&fixture, from: Peer(1)).sent
    #expect(asked.map(\.message.body) == [.ping(target: Peer(1).address)])
    #expect(asked.map(\.to) == [Peer(1).address])
    #expect(asked.allSatisfy { $0.size < 200 })
    let nonce = try #require(asked.first).message.nonce
    fixture.receive(.ack, from: Peer(1), nonce: nonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == 0)
  }

  @Test func `a challenge goes to the claimed address, and never to where the claim came from`() {
    var fixture = flooded()
    let sent = sendJoin(&fixture, from: Peer(1), source: Peer(77).address).sent
    #expect(sent.map(\.message.body) == [.ping(target: Peer(1).address)])
    #expect(sent.map(\.to) == [Peer(1).address])
  }

  @Test func `a challenge is valid for one address, and for a few seconds`() throws {
    var fixture = flooded()
    let nonce = try #require(sendJoin(&fixture, from: Peer(1)).sent.first).message.nonce
    fixture.receive(.ack, from: Peer(2), nonce: nonce, rumours: [Peer(2).record()])
    fixture.receive(.ack, from: Peer(1), nonce: nonce &+ 1, rumours: [Peer(1).record()])
    fixture.receive(.gossip, from: Peer(1), nonce: nonce, rumours: [Peer(1).record()])
    #expect(fixture.status.members.count == 1)
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == 2)
    for (time, isValid) in [(Duration.seconds(4), true), (.seconds(9), false)] {
      var later = fixture
      later.advance(by: time)
      later.receive(.ack, from: Peer(1), nonce: nonce, rumours: [Peer(1).record()])
      #expect((later.member(Peer(1)) != nil) == isValid, "\(time)")
    }
    fixture.advance(by: .seconds(9))
    // A later challenge has another nonce.
    flood(&fixture)
    #expect(sendJoin(&fixture, from: Peer(1)).sent.first?.message.nonce != nonce)
    #expect(fixture.receive(.ack, from: Peer(1), nonce: 0).sent.isEmpty)
  }

  @Test func `only full-length joins are challenged, and only so many a second`() {
    var fixture = flooded { $0.challengeRate = 1000 }
    let long = Peer(1)
    let short = Peer(2)
    for body in [
      Message.Body.gossip, .join,
      .pull(after: nil, buckets: .init(repeating: 1, count: 128)),
    ] {
      #expect(fixture.receive(body, from: short, nonce: 1).sent.isEmpty, "\(body)")
    }
    #expect(sendJoin(&fixture, from: long).sent.count == 1)
    var sent = 0
    for number in 0..<20_000 {
      fixture.time += 100
      sent += sendJoin(&fixture, from: Peer(30_000 + number)).sent(.ping).count { $0.size < 200 }
    }
    // Two seconds after a full bucket, and some claims that there is room for.
    #expect((2_900...3_500).contains(sent), "\(sent)")
  }

  @Test func `an address that is claimed again and again is pinged only a few times a second`() {
    var fixture = NodeFixture()
    let victim = Peer(1)
    var pings = 0
    for number in 0..<8_000 {
      fixture.time += 1_250
      // From one machine, and from everywhere.
      let source = Peer(number.isMultiple(of: 2) ? 77 : 30_000 + number).address
      let sent = sendJoin(&fixture, from: victim, source: source, nonce: UInt64(number)).sent
      pings += sent.count { $0.to == victim.address }
    }
    // In ten seconds.
    #expect((5...80).contains(pings), "\(pings)")
  }

  @Test func `a forged join in a member's name draws no challenge`() {
    // A member is not challenged, so a flood in its name makes nobody ping it.
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    flood(&fixture)
    var impostor = Peer(1)
    impostor.cookie = 1
    #expect(sendJoin(&fixture, from: impostor, source: Peer(77).address).sent.isEmpty)
  }

  @Test func `unsolicited responses use up nobody's share`() {
    var fixture = NodeFixture()
    for number in 0..<1000 {
      for body in [Message.Body.ack, .nack, .misdirected, .page(more: true), .notice(.taken)] {
        #expect(fixture.receive(body, from: Peer(20_000 + number), nonce: 9).sent.isEmpty)
      }
    }
    #expect(fixture.node.outbox.counters.dropCount(.unsolicited) == 5000)
    #expect(fixture.receive(.join, from: Peer(1), nonce: 1).sent(.ack).count == 1)
  }

  @Test func `one source that floods takes no room from others`() {
    var fixture = NodeFixture()
    for number in 0..<3000 {
      fixture.time += 333
      let port = UInt16(1024 + number)
      fixture.receive(.gossip, from: Peer(20_000 + number), source: Peer(99).address.with(port: port))
      guard number % 600 == 599 else { continue }
      let effects = sendJoin(&fixture, from: Peer(number))
      #expect(effects.sent(.ack, to: Peer(number).address).count == 1)
      #expect(effects.sent(.ping, to: Peer(number).address).count == 1)
    }
  }

  @Test func `dead members and seeds get through during a flood from elsewhere`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.join([Peer(1), Peer(2)])
    fixture.responding.removeAll { $0 == Peer(1) }
    #expect(fixture.advance(atMost: .seconds(10)) { $0.member(Peer(1))?.status == .dead })
    _ = fixture.handle(.resolved(seed: 0, [Peer(3).address], failure: nil))
    flood(&fixture)
    // A process that restarted has another cookie.
    var returned = Peer(1)
    returned.cookie += 1
    for peer in [returned, Peer(3)] {
      let effects = sendJoin(&fixture, from: peer)
      #expect(effects.sent(.ack, to: peer.address).count == 1)
      #expect(effects.sent(.ping, to: peer.address).count == 1)
    }
    // The address alone is not enough: anybody may be at another port.
    var other = Peer(1)
    other.address = other.address.with(port: 99)
    #expect(sendJoin(&fixture, from: other).sent(.ack).isEmpty)
    var liar = Peer(50)
    liar.address = Peer(51).address
    #expect(sendJoin(&fixture, from: liar, source: Peer(1).address).sent(.ack).isEmpty)
  }

  @Test func `a member that left and returns gets through during a flood from elsewhere`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)])
    fixture.receive(.gossip, from: Peer(1), nonce: 0, rumours: [Peer(1).record(.left)])
    #expect(fixture.member(Peer(1))?.status == .left)
    fixture.responding = []
    flood(&fixture)
    let effects = sendJoin(&fixture, from: Peer(1))
    #expect(effects.sent(.ack, to: Peer(1).address).count == 1)
  }

  @Test func `a flood from one known address does not lock out the others`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    _ = fixture.handle(.resolved(seed: 0, (1...3).map { Peer($0).address }, failure: nil))
    for _ in 0..<3000 {
      fixture.time += 333
      fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1)
    }
    #expect(fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 1).sent(.ack).count == 1)
    // Unknown senders have a share of their own.
    #expect(fixture.receive(.join, from: Peer(9), nonce: 1).sent(.ack).count == 1)
  }

  @Test func `claims from unknown addresses leave room to verify a seed`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    _ = fixture.handle(.resolved(seed: 0, [Peer(3).address], failure: nil))
    for number in 0..<200 { _ = sendJoin(&fixture, from: Peer(20_000 + number)) }
    #expect(fixture.node.admission.verifications.count == 100)
    #expect(sendJoin(&fixture, from: Peer(3)).sent(.ping, to: Peer(3).address).count == 1)
    #expect(fixture.node.admission.verifications.count == 101)
  }

  @Test func `a machine that proves a thousand addresses keeps no other machine out`() throws {
    var fixture = flooded()
    for number in 0..<400 {
      fixture.time += 2000
      var peer = Peer(1)
      peer.address = peer.address.with(port: UInt16(1024 + number))
      fixture.introduce([peer], after: sendJoin(&fixture, from: peer))
    }
    let listed = fixture.status.members.count
    #expect((50...250).contains(listed), "\(listed)")
    flood(&fixture)
    fixture.introduce([Peer(2)], after: sendJoin(&fixture, from: Peer(2)))
    #expect(fixture.member(Peer(2))?.status == .alive)
  }

  @Test func `the backlog after a flood and a pause is done at once, in events of limited size`() {
    var fixture = NodeFixture()
    for number in 0..<100 { _ = sendJoin(&fixture, from: Peer(20_000 + number)) }
    // The pause is shorter than a stall, so all second pings are due.
    fixture.time += 350_000
    var pings = 0
    var events = 0
    while fixture.node.nextDeadline <= fixture.now.monotonic, events < 20 {
      let sent = fixture.handle(.timePassed).sent(.ping)
      #expect(sent.count <= 40)
      pings += sent.count { $0.message.sender.wantsIntroduction }
      events += 1
    }
    #expect(pings == 100 && events <= 8, "\(pings) in \(events)")
  }

  @Test func `derived keys never coincide with nonces`() {
    let key = SecretKey(low: 5, high: 6)
    var nonces = Nonces(key: key)
    let made = Set((0..<1000).map { _ in nonces.next() })
    for purpose in 0..<10 as Range<UInt64> {
      let derived = key.derived(for: purpose)
      #expect(!made.contains(derived.low))
      #expect(!made.contains(derived.high))
      #expect(derived.low != derived.high)
      #expect(derived != key.derived(for: purpose + 1))
    }
  }

  @Test func `a challenge needs its own nonce, from its own address, within seconds`() throws {
    var admission = SourceRateLimiter(key: SecretKey(low: 1, high: 2), at: start, Settings())
    let address = Peer(1).address
    let port = Peer(1).address.with(port: 7947)
    let challenge = admission.challenge(address, from: address, at: start)
    let nonce = try #require(challenge)
    #expect(admission.isChallenge(nonce, to: address, at: start + .seconds(4)))
    #expect(!admission.isChallenge(nonce, to: address, at: start + .seconds(8)))
    #expect(!admission.isChallenge(nonce, to: Peer(2).address, at: start))
    #expect(!admission.isChallenge(nonce, to: port, at: start))
    #expect(!admission.isChallenge(nonce &+ 1, to: address, at: start))
  }

  @Test func `a one-second flood of newcomers draws at most two seconds' worth of challenges`() {
    var fixture = NodeFixture()
    var challenges = 0
    for number in 0..<12_000 {
      if number % 12 == 0 { fixture.time += 1_000 }
      let newcomer = Peer(1 << 16 + number)
      challenges += fixture.receive(.join, from: newcomer, nonce: 1, padded: Wire.introductionSize).sent(.ping).count {
        $0.size < 200
      }
    }
    #expect((3_000...8_200).contains(challenges), "\(challenges)")
  }
}
