// What an unverified peer gets from a node: no more bytes than it sent, and nothing that it says is merged.
//
// A member authenticates its datagrams with a *cookie*, which the node learnt when it verified the member. A sender
// without that cookie is unverified. Peer 0 is the node under test, and `padded` is a size in bytes (0 for none).

import Testing

@testable import UnumCore

struct UnverifiedPeersTests {
  /// Every request that an unverified peer can send, at its smallest and padded.
  private static let requests: [(body: Message.Body, padded: Int)] = [
    (.ping(target: Peer(0).address), 0),
    (.ping(target: Peer(3).address), 0),
    (.ping(target: Peer(0).address), Wire.introductionSize),
    (.join, 0),
    (.join, Wire.introductionSize),
    (.pullOfEverything(), 0),
    (.pullOfEverything(), Wire.maximumPlainSize),
    (.gossip, 0),
    (.ack, 0),
    (.nack, 0),
    (.pingRequest(target: Peer(2).address, deadline: 200), 0),
    (.notice(.taken), 0),
    (.page(more: true), 0),
  ]

  /// Otherwise an attacker could use the node to amplify a flood.
  @Test(arguments: requests)
  func `a response to an unverified peer is no larger than its request`(body: Message.Body, padded: Int) {
    var fixture = NodeFixture()
    // Give the node plenty of records and news that could enlarge a response.
    fixture.join(Peer.numbered(2...40), responding: false)
    fixture.accuse(Peer(3), by: Peer(2))
    fixture.advance(by: .milliseconds(50))

    for wantsIntroduction in [false, true] {
      // The datagram only claims to come from a third party's address.
      var message = Peer(99).message(body, nonce: 5)
      message.sender.wantsIntroduction = wantsIntroduction
      message.paddedSize = padded
      let bytes = Wire.encode(message, cluster: NodeFixture.cluster)
      let source = Peer(90).address
      let responses = fixture.handle(.received(bytes, from: source)).sent(to: source)
      #expect(responses.totalSize <= bytes.count)
      #expect(responses.count <= 1)
    }
  }

  /// Otherwise anybody who can forge a source address could make us flood the member.
  @Test(arguments: [false, true], [0, Wire.introductionSize])
  func `a datagram in a member's name without its cookie draws no more bytes than it brought`(
    wantsIntroduction: Bool, padded: Int
  ) {
    let bodies: [Message.Body] = [
      .ping(target: Peer(0).address), .ping(target: Peer(2).address), .join, .gossip,
      .pullOfEverything(buckets: 16),
    ]
    for body in bodies {
      var fixture = NodeFixture.settled(peers: 3)
      var message = Peer(1).withUnknownCookie.message(body, nonce: 5)
      message.sender.wantsIntroduction = wantsIntroduction
      message.paddedSize = padded
      let bytes = Wire.encode(message, cluster: NodeFixture.cluster)
      let responses = fixture.handle(.received(bytes, from: Peer(90).address)).sent
      #expect(responses.totalSize <= bytes.count, "\(body), padded to \(padded)")
    }
  }

  /// A join causes an ack, pings to the address that it claims, and a notice if nobody acks those. Their sizes depend
  /// on the lengths of the names. Peer 1 has left, so datagrams to it would also carry its tombstone.
  @Test(arguments: [
    (source: 90, claimed: 99),
    (source: 1, claimed: 99),
    (source: 90, claimed: 1),
    (source: 1, claimed: 1),
  ])
  func `a join draws no more bytes in all than it brought`(source: Int, claimed: Int) {
    var leaver = Peer(1)
    leaver.name = String(repeating: "g", count: Wire.maximumNameLength)

    var maximumBytes = 0
    for ownNameLength in stride(from: 1, through: Wire.maximumNameLength, by: 9) {
      var settled = NodeFixture(name: String(repeating: "o", count: ownNameLength))
      settled.join([leaver], responding: false)
      settled.receive(from: leaver, rumours: [leaver.record(.left)])
      settled.advance(by: .seconds(2))
      for nameLength in 1...Wire.maximumNameLength {
        var fixture = settled
        var unverifiedPeer = Peer(claimed).withUnknownCookie
        unverifiedPeer.name = String(repeating: "s", count: nameLength)
        var effects = fixture.receiveJoin(from: unverifiedPeer, source: Peer(source).address)
        effects += fixture.advance(by: .seconds(2))
        #expect(effects.sent(.ack).count == 1)
        #expect(effects.sent(.notice).count == 1)
        #expect(!effects.sent(.ping).isEmpty)
        maximumBytes = max(maximumBytes, effects.sent.totalSize)
      }
    }

    #expect(maximumBytes <= Wire.introductionSize)
  }

  /// A liar that learnt the cookie that we send to a member could impersonate us there.
  @Test func `a cookie depends on the address that it is sent to, whoever asks`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    let liar = Peer(90).address
    let claimed = Peer(1).withUnknownCookie

    for body in [Message.Body.join, .pullOfEverything(buckets: 16)] {
      let responses = fixture.receive(body, from: claimed, source: liar, nonce: 5, padded: 1000).sent
      #expect(!responses.isEmpty)
      for response in responses { #expect(response.message.sender.cookie == fixture.node.cookie(for: response.to)) }
    }

    #expect(fixture.node.cookie(for: liar) != fixture.node.cookie(for: Peer(1).address))
  }

  /// A long ping may make us ping the address that it claims, as a join does.
  @Test(arguments: [(.join, 0), (.ping(target: Peer(0).address), Wire.introductionSize)] as [(Message.Body, Int)])
  func `unverified peers get a hundred responses a second, and the rest is dropped and counted`(
    body: Message.Body, padded: Int
  ) {
    var fixture = NodeFixture()

    // 200 peers send five datagrams each.
    let effects = (0..<1_000).flatMap { number in
      fixture.receive(body, from: Peer(10 + number % 200), nonce: 1, padded: padded)
    }
    #expect(effects.sent(.ack).count == 100)
    #expect(fixture.dropCount(.flood) == 900)
    #expect(fixture.node.admission.verifications.count <= 160)

    fixture.skipTime(.seconds(1))
    let secondLater = fixture.receive(.join, from: Peer(5), nonce: 1)
    #expect(secondLater.sent(.ack).count == 1)
  }

  @Test func `nothing that an unverified peer says is merged, neither its stamp nor its rumours`() {
    var fixture = NodeFixture()
    fixture.join([Peer(2)])
    var unverifiedPeer = Peer(1)
    unverifiedPeer.stamp = Stamp(generation: 1_000, value: 1)

    for body in [Message.Body.gossip, .ping(target: Peer(0).address), .join, .ack, .page(more: false)] {
      let rumours = [Peer(2).record(.dead), Peer(3).record(), fixture.ownRecord]
      fixture.receive(body, from: unverifiedPeer, nonce: 1, rumours: rumours)
      // A sender without the member's cookie is unverified too, whatever its source address.
      var impostor = Peer(2).withUnknownCookie
      impostor.stamp = unverifiedPeer.stamp
      fixture.receive(body, from: impostor, nonce: 1, rumours: rumours)
      fixture.receive(body, from: impostor, source: Peer(66).address, nonce: 1, rumours: rumours)
    }

    #expect(fixture.node.stamp == .initial)
    #expect(fixture.status.members.map(\.status) == [.alive, .alive])
  }

  /// A member mentions an address to a node whose socket can send to the address families in `reach`.
  struct Hint {
    var mentioned: String
    var own = "10.0.0.0:7946"
    var reach: Settings.Reach
    var shouldPing: Bool
  }

  private static let hints = [
    Hint(mentioned: "10.0.0.9:7946", reach: .both, shouldPing: true),
    Hint(mentioned: "10.0.0.9:7946", reach: .ipv4, shouldPing: true),
    Hint(mentioned: "10.0.0.9:7946", reach: .ipv6, shouldPing: false),
    Hint(mentioned: "[fd00::9]:7946", reach: .both, shouldPing: true),
    Hint(mentioned: "[fd00::9]:7946", reach: .ipv6, shouldPing: true),
    Hint(mentioned: "[fd00::9]:7946", reach: .ipv4, shouldPing: false),
    Hint(mentioned: "127.0.0.1:7946", reach: .both, shouldPing: false),
    Hint(mentioned: "[::1]:7946", reach: .both, shouldPing: false),
    Hint(mentioned: "10.0.0.9:7946", own: "127.0.0.1:9000", reach: .ipv4, shouldPing: true),
    Hint(mentioned: "127.0.0.1:7946", own: "127.0.0.1:9000", reach: .ipv4, shouldPing: true),
    Hint(mentioned: "[::1]:7946", own: "127.0.0.1:9000", reach: .both, shouldPing: true),
    Hint(mentioned: "[::1]:7946", own: "127.0.0.1:9000", reach: .ipv4, shouldPing: false),
  ]

  @Test(arguments: hints, [Record.State.alive, .suspect])
  func `an address that we cannot reach is not pinged, whoever mentions it`(hint: Hint, state: Record.State) {
    var fixture = NodeFixture(address: Address(text: hint.own)!) { $0.reach = hint.reach }
    var reporter = Peer(1)
    if hint.reach == .ipv6 { reporter.address = Address(text: "[fd00::1]:7946")! }
    fixture.join([reporter])
    var peer = Peer(2)
    peer.address = Address(text: hint.mentioned)!
    let accuser = state == .suspect ? reporter.address : nil

    let effects = fixture.receive(from: reporter, rumours: [peer.record(state, accuser: accuser)])
    let didPing = !effects.sent(.ping, to: peer.address).isEmpty
    #expect(didPing == hint.shouldPing)
    #expect(fixture.dropCount(.address) == (hint.shouldPing ? 0 : 1))

    // The same holds for the ping that checks an implausible incarnation.
    fixture.advance(by: .seconds(5))
    let implausible = peer.record(incarnation: 1 << 60)
    let later = fixture.receive(from: reporter, rumours: [implausible])
    let didPingAgain = !later.sent(.ping, to: peer.address).isEmpty
    #expect(didPingAgain == hint.shouldPing)
  }

  @Test func `a node that joins from its own loopback address becomes a member`() {
    var fixture = NodeFixture()
    var peer = Peer(1)
    peer.address = Address(text: "127.0.0.1:7946")!

    fixture.join([peer])
    #expect(fixture.member(peer)?.status == .alive)

    // The node now also accepts rumours about the loopback address.
    fixture.join([Peer(2)])
    fixture.accuse(peer, by: Peer(2))
    #expect(fixture.member(peer)?.status == .suspect)
  }

  @Test func `pings are relayed only between members, or we would ping anyone for anyone`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)], responding: false)
    let victim = Peer(50).address
    let dropsBefore = fixture.dropCount(.notMember)

    let byUnverifiedPeer = fixture.receive(
      .pingRequest(target: Peer(1).address, deadline: 100), from: Peer(9), nonce: 1)
    #expect(byUnverifiedPeer.sent(.ping, to: Peer(1).address).isEmpty)

    let forNonMember = fixture.receive(.pingRequest(target: victim, deadline: 100), from: Peer(1), nonce: 1)
    #expect(forNonMember.sent(to: victim).isEmpty)
    // Without a nack, the member would take our silence for a fault of its own.
    #expect(forNonMember.sent(.nack, to: Peer(1).address).map(\.message.nonce) == [1])
    #expect(fixture.dropCount(.notMember) == dropsBefore + 1, "only the unverified peer's request is dropped")
  }

  @Test func `a ping meant for another process gets a misdirected response`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)], responding: false)
    let unverifiedPeer = Peer(9)
    for peer in [Peer(1), unverifiedPeer] {
      let other = fixture.receive(.ping(target: Peer(7).address), from: peer, nonce: 4).sent
      #expect(other.filter { $0.message.nonce == 4 }.map(\.message.body) == [.misdirected])
      let own = fixture.receivePing(from: peer, nonce: 4).sent
      #expect(own.filter { $0.message.nonce == 4 }.map(\.message.body) == [.ack])
    }
  }

  @Test func `our own datagrams change nothing when they come back, and get no response`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(2))
    var sent = fixture.requestSet(5)
    sent += fixture.advance(by: .seconds(2))
    let before = fixture.status.members

    for case .send(let bytes, _) in sent {
      let effects = fixture.handle(.received(bytes, from: Peer(0).address))
      #expect(effects.sent.isEmpty)
    }

    #expect(fixture.status.members.map(\.incarnation) == before.map(\.incarnation))
    #expect(fixture.status.members.count == 2)
  }

  /// A response with our nonce may have a forged source, so it does not verify the address that it comes from.
  @Test func `a response to our join from an address that we did not ask draws no more bytes than it brought`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let peers = (1...6).map { number in
      var peer = Peer(number)
      peer.name = String(repeating: "n", count: 60)
      return peer
    }
    fixture.join(peers)

    // Short, outdated claims. Each calls for a correction with a long name.
    let claims = peers.dropFirst().map { peer in
      var claim = peer.record(.suspect, incarnation: peer.incarnation - 1)
      claim.name = ""
      return claim
    }
    let join = fixture.resolveSeed(to: [Peer(9).address]).sent(.join)[0]
    let elsewhere = Address(text: "203.0.113.1:40000")!
    let impostor = Peer(99)
    let response = impostor.message(.ack, nonce: join.message.nonce, rumours: claims)
    let size = Wire.encode(response, cluster: NodeFixture.cluster).count
    let effects = fixture.receive(
      .ack, from: impostor, source: elsewhere, nonce: join.message.nonce, rumours: claims)

    let corrections = effects.sent(to: elsewhere)
    #expect(!corrections.isEmpty)
    #expect(corrections.allSatisfy { $0.size <= size }, "\(corrections.map(\.size)) bytes for \(size)")
  }
}
