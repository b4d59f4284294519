// How a node rate-limits unverified peers, and challenges newcomers during a flood.
//
// Unknown senders have a *share* of 100 datagrams a second, and known addresses (seeds and lost members) have another.
// A newcomer that finds its share used up gets a *challenge*: a ping with a nonce that the node need not store.

import Testing

@testable import UnumCore

struct SourceRateLimiterTests {
  /// A challenge is shorter than this many bytes.
  private let challengeSizeLimit = 200

  /// A node whose rate limit for unverified peers is used up, by sources that never come again.
  private func flooded(_ configure: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture(configure)
    flood(&fixture)
    return fixture
  }

  private func flood(_ fixture: inout NodeFixture) {
    for number in 0..<400 { fixture.receive(.join, from: Peer(20_000 + number), nonce: 1) }
    #expect(fixture.dropCount(.flood) >= 200)
  }

  @Test func `a newcomer that finds no room is challenged, and admitted when it responds`() throws {
    var fixture = flooded()

    let sent = fixture.receiveJoin(from: Peer(1)).sent
    #expect(sent.map(\.message.body) == [.ping(target: Peer(1).address)])
    #expect(sent.map(\.to) == [Peer(1).address])
    #expect(sent.allSatisfy { $0.size < challengeSizeLimit })

    let nonce = try #require(sent.first).message.nonce
    fixture.receive(.ack, from: Peer(1), nonce: nonce, rumours: [Peer(1).record()])
    #expect(fixture.member(Peer(1))?.status == .alive)
    #expect(fixture.dropCount(.unsolicited) == 0)
  }

  @Test func `a challenge goes to the claimed address, and never to where the claim came from`() {
    var fixture = flooded()

    let sent = fixture.receiveJoin(from: Peer(1), source: Peer(77).address).sent

    #expect(sent.map(\.message.body) == [.ping(target: Peer(1).address)])
    #expect(sent.map(\.to) == [Peer(1).address])
  }

  @Test func `a challenge is valid for one address, and for a few seconds`() throws {
    var fixture = flooded()
    let challenges = fixture.receiveJoin(from: Peer(1)).sent
    let nonce = try #require(challenges.first).message.nonce

    // The wrong sender, the wrong nonce, and the wrong kind of message.
    fixture.receive(.ack, from: Peer(2), nonce: nonce, rumours: [Peer(2).record()])
    fixture.receive(.ack, from: Peer(1), nonce: nonce &+ 1, rumours: [Peer(1).record()])
    fixture.receive(.gossip, from: Peer(1), nonce: nonce, rumours: [Peer(1).record()])
    #expect(fixture.status.members.count == 1)
    #expect(fixture.dropCount(.unsolicited) == 2, "the two acks")

    for (delay, isValid) in [(Duration.seconds(4), true), (.seconds(9), false)] {
      var later = fixture
      later.advance(by: delay)
      later.receive(.ack, from: Peer(1), nonce: nonce, rumours: [Peer(1).record()])
      let isListed = later.member(Peer(1)) != nil
      #expect(isListed == isValid, "\(delay)")
    }

    // A later challenge has another nonce.
    fixture.advance(by: .seconds(9))
    flood(&fixture)
    let afterLaterJoin = fixture.receiveJoin(from: Peer(1))
    #expect(afterLaterJoin.sent.first?.message.nonce != nonce)

    // Zero stands for "no challenge", and is never valid.
    let afterZeroNonce = fixture.receive(.ack, from: Peer(1), nonce: 0)
    #expect(afterZeroNonce.sent.isEmpty)
  }

  @Test func `only full-length joins are challenged, and only so many a second`() {
    var fixture = flooded { $0.challengeRate = 1000 }
    for body in [Message.Body.gossip, .join, .pullOfEverything()] {
      let unpadded = fixture.receive(body, from: Peer(2), nonce: 1)
      #expect(unpadded.sent.isEmpty, "\(body)")
    }

    let fullLength = fixture.receiveJoin(from: Peer(1))
    #expect(fullLength.sent.count == 1)

    var challenges = 0
    for newcomer in Peer.numbered(30_000..<50_000) {
      fixture.skipTime(.microseconds(100))
      let pings = fixture.receiveJoin(from: newcomer).sent(.ping)
      challenges += pings.count { $0.size < challengeSizeLimit }
    }
    // A burst of 1,000, two seconds at the full rate, and the pings of some ordinary verifications.
    #expect((2_900...3_500).contains(challenges))
  }

  @Test func `an address that is claimed again and again is pinged only a few times a second`() {
    var fixture = NodeFixture()
    let victim = Peer(1)

    var pings = 0
    for number in 0..<8_000 {
      fixture.skipTime(.microseconds(1_250))  // 800 joins a second
      // Half of the joins come from one machine, and the others each from another.
      let sender = number.isMultiple(of: 2) ? Peer(77) : Peer(30_000 + number)
      let sent = fixture.receiveJoin(from: victim, source: sender.address, nonce: UInt64(number)).sent
      pings += sent.count { $0.to == victim.address }
    }

    #expect((5...80).contains(pings), "\(pings) in ten seconds")
  }

  @Test func `a forged join in a member's name draws no challenge`() {
    // A member is not challenged, so a flood in its name makes nobody ping it.
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    flood(&fixture)
    let impostor = Peer(1).withUnknownCookie

    let effects = fixture.receiveJoin(from: impostor, source: Peer(77).address)

    #expect(effects.sent.isEmpty)
  }

  @Test func `unsolicited responses use up nobody's share`() {
    var fixture = NodeFixture()

    for number in 0..<1000 {
      for body in [Message.Body.ack, .nack, .misdirected, .page(more: true), .notice(.taken)] {
        let effects = fixture.receive(body, from: Peer(20_000 + number), nonce: 9)
        #expect(effects.sent.isEmpty)
      }
    }
    #expect(fixture.dropCount(.unsolicited) == 5000)

    let afterJoin = fixture.receive(.join, from: Peer(1), nonce: 1)
    #expect(afterJoin.sent(.ack).count == 1)
  }

  @Test func `one source that floods takes no room from others`() {
    var fixture = NodeFixture()
    for number in 0..<3000 {
      fixture.skipTime(.microseconds(333))  // 3,000 datagrams a second
      let port = UInt16(1024 + number)
      fixture.receive(.gossip, from: Peer(20_000 + number), source: Peer(99).address.with(port: port))
      // A real newcomer joins after every 600 datagrams.
      guard (number + 1).isMultiple(of: 600) else { continue }
      let effects = fixture.receiveJoin(from: Peer(number))
      #expect(effects.sent(.ack, to: Peer(number).address).count == 1)
      #expect(effects.sent(.ping, to: Peer(number).address).count == 1)
    }
  }

  @Test func `dead members and seeds get through during a flood from elsewhere`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.join([Peer(1), Peer(2)])
    fixture.silence(Peer(1))
    fixture.advance(until: Peer(1), is: .dead, within: .seconds(10))
    fixture.resolveSeed(to: [Peer(3).address])
    flood(&fixture)

    // A process that restarted has another cookie.
    var returned = Peer(1)
    returned.cookie += 1
    for peer in [returned, Peer(3)] {
      let effects = fixture.receiveJoin(from: peer)
      #expect(effects.sent(.ack, to: peer.address).count == 1)
      #expect(effects.sent(.ping, to: peer.address).count == 1)
    }

    // A known host is not enough: anybody may be at another port.
    var other = Peer(1)
    other.address = other.address.with(port: 99)
    let fromOtherPort = fixture.receiveJoin(from: other)
    #expect(fromOtherPort.sent(.ack).isEmpty)

    // Nor may a known source claim another address.
    var liar = Peer(50)
    liar.address = Peer(51).address
    let fromLiar = fixture.receiveJoin(from: liar, source: Peer(1).address)
    #expect(fromLiar.sent(.ack).isEmpty)
  }

  @Test func `a member that left and returns gets through during a flood from elsewhere`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)])

    fixture.receive(.gossip, from: Peer(1), nonce: 0, rumours: [Peer(1).record(.left)])
    #expect(fixture.member(Peer(1))?.status == .left)

    fixture.responding = []
    flood(&fixture)
    let effects = fixture.receiveJoin(from: Peer(1))
    #expect(effects.sent(.ack, to: Peer(1).address).count == 1)
  }

  @Test func `a flood from one known address does not lock out the others`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.resolveSeed(to: (1...3).map { Peer($0).address })
    for _ in 0..<3000 {
      fixture.skipTime(.microseconds(333))  // 3,000 datagrams a second
      fixture.receivePing(from: Peer(1))
    }

    let afterPing = fixture.receivePing(from: Peer(2))
    #expect(afterPing.sent(.ack).count == 1)

    // Unknown senders have a share of their own.
    let afterJoin = fixture.receive(.join, from: Peer(9), nonce: 1)
    #expect(afterJoin.sent(.ack).count == 1)
  }

  @Test func `claims from unknown addresses leave room to verify a seed`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    fixture.resolveSeed(to: [Peer(3).address])

    for number in 0..<200 { fixture.receiveJoin(from: Peer(20_000 + number)) }
    #expect(fixture.node.admission.verifications.count == 100)

    let effects = fixture.receiveJoin(from: Peer(3))
    #expect(effects.sent(.ping, to: Peer(3).address).count == 1)
    #expect(fixture.node.admission.verifications.count == 101)
  }

  @Test func `a machine that proves hundreds of addresses keeps no other machine out`() throws {
    var fixture = flooded()

    for number in 0..<400 {
      fixture.skipTime(.milliseconds(2))
      var peer = Peer(1)
      peer.address = peer.address.with(port: UInt16(1024 + number))
      let effects = fixture.receiveJoin(from: peer)
      fixture.introduce([peer], after: effects)
    }
    let listed = fixture.status.members.count
    #expect((50...250).contains(listed), "the machine gets only some of its 400 addresses listed")

    flood(&fixture)
    let effects = fixture.receiveJoin(from: Peer(2))
    fixture.introduce([Peer(2)], after: effects)
    #expect(fixture.member(Peer(2))?.status == .alive)
  }

  @Test func `the backlog after a flood and a pause is done at once, in events of limited size`() {
    var fixture = NodeFixture()
    for number in 0..<100 { fixture.receiveJoin(from: Peer(20_000 + number)) }

    // All second pings were due after 200 ms. With a longer pause, the node would detect a stall and postpone them.
    fixture.skipTime(.milliseconds(350))
    var pings = 0
    var events = 0
    while fixture.node.nextDeadline <= fixture.now.monotonic, events < 20 {
      let sent = fixture.handle(.timePassed).sent(.ping)
      // One event sends at most 32 verifying pings.
      #expect(sent.count <= 40)
      pings += sent.count { $0.message.sender.wantsIntroduction }
      events += 1
    }

    #expect(pings == 100)
    #expect(events <= 8)
  }

  @Test func `derived keys never coincide with nonces`() {
    let key = SecretKey(low: 5, high: 6)
    var nonces = Nonces(key: key)

    let issued = Set((0..<1000).map { _ in nonces.next() })
    for purpose: UInt64 in 0..<10 {
      let derived = key.derived(for: purpose)
      #expect(!issued.contains(derived.low))
      #expect(!issued.contains(derived.high))
      #expect(derived.low != derived.high)
      #expect(derived != key.derived(for: purpose + 1))
    }
  }

  @Test func `a challenge needs its own nonce, from its own address, within seconds`() throws {
    var limiter = SourceRateLimiter(key: SecretKey(low: 1, high: 2), at: start, Settings())
    let address = Peer(1).address
    let otherPort = Peer(1).address.with(port: 7947)
    let challenge = limiter.challenge(address, from: address, at: start)
    let nonce = try #require(challenge)
    #expect(limiter.isChallenge(nonce, to: address, at: start + .seconds(4)))
    #expect(!limiter.isChallenge(nonce, to: address, at: start + .seconds(8)))
    #expect(!limiter.isChallenge(nonce, to: Peer(2).address, at: start))
    #expect(!limiter.isChallenge(nonce, to: otherPort, at: start))
    #expect(!limiter.isChallenge(nonce &+ 1, to: address, at: start))
  }

  @Test func `a one-second flood of newcomers draws at most two seconds' worth of challenges`() {
    var fixture = NodeFixture()

    var challenges = 0
    for number in 0..<12_000 {
      if number.isMultiple(of: 12) { fixture.skipTime(.milliseconds(1)) }
      let effects = fixture.receive(.join, from: Peer(65_536 + number), nonce: 1, padded: Wire.introductionSize)
      challenges += effects.sent(.ping).count { $0.size < challengeSizeLimit }
    }

    // At most a burst of 4,000, as many again in the second, and the pings of 200 ordinary verifications.
    #expect((3_000...8_200).contains(challenges))
  }
}
