// What an unverified peer gets from a node: no more bytes than it sent, and nothing that it says is merged.

import Testing

@testable import UnumCore

struct UnverifiedPeersTests {
  /// Every request that an unverified peer can send, at its smallest and padded.
  private static let requests: [(Message.Body, Int)] = [
    (.ping(target: Peer(0).address), 0), (.ping(target: Peer(3).address), 0),
    (.ping(target: Peer(0).address), Wire.introductionSize),
    (.join, 0), (.join, Wire.introductionSize), (.pull(after: nil, buckets: .init(repeating: 1, count: 128)), 0),
    (.pull(after: nil, buckets: .init(repeating: 1, count: 128)), 1184), (.gossip, 0), (.ack, 0), (.nack, 0),
    (.pingRequest(target: Peer(2).address, deadline: 200), 0), (.notice(.taken), 0), (.page(more: true), 0),
  ]

  @Test(arguments: requests.indices)
  func `a response to an unverified peer is no larger than its request, or we would be a reflector`(index: Int) {
    let (body, padded) = Self.requests[index]
    var fixture = NodeFixture()
    fixture.join((2...40).map { Peer($0) }, responding: false)
    fixture.accuse(Peer(3), by: Peer(2))
    fixture.advance(by: .milliseconds(50))
    for wantsIntroduction in [false, true] {
      // The datagram only claims to come from a third party's address.
      var message = Peer(99).message(body, nonce: 5)
      message.sender.wantsIntroduction = wantsIntroduction
      message.paddedSize = padded
      let bytes = Wire.encode(message, cluster: NodeFixture.cluster)
      let source = Peer(90).address
      let responses = fixture.handle(.received(bytes, from: source)).sent.filter { $0.to == source }
      #expect(responses.reduce(0) { $0 + $1.size } <= bytes.count)
      #expect(responses.count <= 1)
    }
  }

  /// Whoever can forge a source address would have the member flooded.
  @Test(arguments: [false, true])
  func `a datagram in a member's name without its cookie draws no more bytes than it brought`(wantsIntroduction: Bool) {
    let bodies: [Message.Body] = [
      .ping(target: Peer(0).address), .ping(target: Peer(2).address), .join, .gossip,
      .pull(after: nil, buckets: .init(repeating: 1, count: 16)),
    ]
    for (body, padded) in bodies.flatMap({ [($0, 0), ($0, Wire.introductionSize)] }) {
      var fixture = NodeFixture.settled(peers: 3)
      var message = Peer(1).message(body, nonce: 5)
      message.sender.cookie = 1
      message.sender.wantsIntroduction = wantsIntroduction
      message.paddedSize = padded
      let bytes = Wire.encode(message, cluster: NodeFixture.cluster)
      let drawn = fixture.handle(.received(bytes, from: Peer(90).address)).sent
      #expect(drawn.reduce(0) { $0 + $1.size } <= bytes.count, "\(body), padded to \(padded)")
    }
  }

  /// All that a `join` causes: its response, the pings to the address that it claims, and the notice if nobody acks.
  /// The lengths of the names decide how close that comes to the limit. Peer 1 has left, so datagrams to it would
  /// carry its tombstone.
  @Test(arguments: [(source: 90, claimed: 99), (1, 99), (90, 1), (1, 1)])
  func `a join draws no more bytes in all than it brought`(source: Int, claimed: Int) {
    var gone = Peer(1)
    gone.name = String(repeating: "g", count: Wire.maximumNameLength)
    var worst = 0
    for ownName in stride(from: 1, through: Wire.maximumNameLength, by: 9) {
      var settled = NodeFixture(name: String(repeating: "o", count: ownName))
      settled.join([gone], responding: false)
      settled.receive(from: gone, rumours: [gone.record(.left)])
      settled.advance(by: .seconds(2))
      for name in 1...Wire.maximumNameLength {
        var fixture = settled
        var unverifiedPeer = Peer(claimed)
        unverifiedPeer.name = String(repeating: "s", count: name)
        unverifiedPeer.cookie = 1
        var effects = fixture.receive(
          .join, from: unverifiedPeer, source: Peer(source).address, nonce: 5, rumours: [unverifiedPeer.record()],
          wantsIntroduction: true, padded: Wire.introductionSize)
        effects += fixture.advance(by: .seconds(2))
        #expect([effects.sent(.ack).count, effects.sent(.notice).count] == [1, 1])
        #expect(!effects.sent(.ping).isEmpty)
        worst = max(worst, effects.sent.reduce(0) { $0 + $1.size })
      }
    }
    #expect(worst <= Wire.introductionSize)
  }

  /// With the cookie that the member knows us by, a liar could speak to it in our name.
  @Test func `a cookie depends on the address that it is sent to, whoever asks`() throws {
    var fixture = NodeFixture.settled(peers: 3)
    let liar = Peer(90).address
    var claimed = Peer(1)
    claimed.cookie = 1
    for body in [Message.Body.join, .pull(after: nil, buckets: .init(repeating: 1, count: 16))] {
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
    let effects = (0..<1_000).flatMap { number in
      fixture.receive(body, from: Peer(10 + number % 200), nonce: 1, padded: padded)
    }
    #expect(effects.sent(.ack).count == 100)
    #expect(fixture.node.outbox.counters.dropCount(.flood) == 900)
    #expect(fixture.node.admission.verifications.count <= 160)
    fixture.time += 1_000_000
    #expect(fixture.receive(.join, from: Peer(5), nonce: 1).sent(.ack).count == 1)
  }

  @Test func `nothing that an unverified peer says is merged, neither its stamp nor its rumours`() {
    var fixture = NodeFixture()
    fixture.join([Peer(2)])
    var unverifiedPeer = Peer(1)
    unverifiedPeer.stamp = Stamp(generation: 1_000, value: 1)
    for body in [Message.Body.gossip, .ping(target: Peer(0).address), .join, .ack, .page(more: false)] {
      let accusations = [Peer(2).record(.dead), Peer(3).record(), fixture.ownRecord]
      fixture.receive(body, from: unverifiedPeer, nonce: 1, rumours: accusations)
      // Nor is anything sent in a member's name without its cookie, from its address or any other.
      var forged = Peer(2)
      forged.stamp = unverifiedPeer.stamp
      forged.cookie = 1
      fixture.receive(body, from: forged, nonce: 1, rumours: accusations)
      fixture.receive(body, from: forged, source: Peer(66).address, nonce: 1, rumours: accusations)
    }
    #expect(fixture.node.stamp == .initial)
    #expect(fixture.status.members.map(\.status) == [.alive, .alive])
  }

  /// An address, our own, what our socket can send to, and whether the node pings it when a member mentions it.
  private static let told: [(Address, Address, Settings.Reach, Bool)] = {
    let lan = Address(ipv4: 0x0A00_0009, port: 7946)
    let loopback = Address(ipv4: 0x7F00_0001, port: 7946)
    let ipv6 = Address(high: 0xFD00 << 48, low: 9, port: 7946)
    let loopback6 = Address(high: 0, low: 1, port: 7946)
    let own = Peer(0).address
    let ownLoopback = Address(ipv4: 0x7F00_0001, port: 9000)
    return [
      (lan, own, .both, true), (lan, own, .ipv4, true), (lan, own, .ipv6, false), (lan, ownLoopback, .ipv4, true),
      (loopback, own, .both, false), (loopback6, own, .both, false), (loopback, ownLoopback, .ipv4, true),
      (loopback6, ownLoopback, .both, true), (ipv6, own, .both, true), (ipv6, own, .ipv6, true),
      (ipv6, own, .ipv4, false), (loopback6, ownLoopback, .ipv4, false),
    ]
  }()

  @Test(arguments: told.indices, [Record.State.alive, .suspect])
  func `an address that we cannot reach is not pinged, whoever mentions it`(index: Int, state: Record.State) {
    let (address, own, reach, isTaken) = Self.told[index]
    var fixture = NodeFixture(address: own) { $0.reach = reach }
    // The speaker is of our socket's address family.
    var reporter = Peer(1)
    if reach == .ipv6 { reporter.address = Address(high: 0xFD00 << 48, low: 1, port: 7946) }
    fixture.join([reporter])
    var peer = Peer(2)
    peer.address = address
    let effects = fixture.receive(
      from: reporter, rumours: [peer.record(state, accuser: state == .alive ? nil : reporter.address)])
    #expect(effects.sent(.ping, to: address).isEmpty == !isTaken)
    #expect(fixture.node.outbox.counters.dropCount(.address) == (isTaken ? 0 : 1))
    // Nor does the node ask it because of an incarnation that no clock can have reached.
    fixture.advance(by: .seconds(5))
    let absurd = peer.record(incarnation: 1 << 60)
    #expect(fixture.receive(from: reporter, rumours: [absurd]).sent(.ping, to: address).isEmpty == !isTaken)
  }

  @Test func `a node that joins from its own loopback address becomes a member`() {
    var fixture = NodeFixture()
    var peer = Peer(1)
    peer.address = Address(ipv4: 0x7F00_0001, port: 7946)
    fixture.join([peer])
    #expect(fixture.member(peer)?.status == .alive)
    // And then it accepts what others say of it.
    fixture.join([Peer(2)])
    fixture.accuse(peer, by: Peer(2))
    #expect(fixture.member(peer)?.status == .suspect)
  }

  @Test func `pings are relayed only between members, or we would ping anyone for anyone`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)], responding: false)
    let victim = Peer(50).address
    let refused = fixture.node.outbox.counters.dropCount(.notMember)
    let byUnverifiedPeer = fixture.receive(
      .pingRequest(target: Peer(1).address, deadline: 100), from: Peer(9), nonce: 1)
    #expect(byUnverifiedPeer.sent(.ping, to: Peer(1).address).isEmpty)
    let ofUnverifiedPeer = fixture.receive(.pingRequest(target: victim, deadline: 100), from: Peer(1), nonce: 1)
    #expect(ofUnverifiedPeer.sent.filter { $0.to == victim }.isEmpty)
    // The node tells the member that asked, or that would take our silence for its own fault.
    #expect(ofUnverifiedPeer.sent(.nack, to: Peer(1).address).map(\.message.nonce) == [1])
    #expect(fixture.node.outbox.counters.dropCount(.notMember) == refused + 1)
  }

  @Test func `a ping meant for another process gets a misdirected response`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)], responding: false)
    for peer in [Peer(1), Peer(9)] {
      let other = fixture.receive(.ping(target: Peer(7).address), from: peer, nonce: 4).sent
      #expect(other.filter { $0.message.nonce == 4 }.map(\.message.body) == [.misdirected])
      let own = fixture.receive(.ping(target: Peer(0).address), from: peer, nonce: 4).sent
      #expect(own.filter { $0.message.nonce == 4 }.map(\.message.body) == [.ack])
    }
  }

  @Test func `our own datagrams change nothing when they come back, and get no response`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(2))
    let sent = fixture.handle(.setRequested(5, RequestID(1))) + fixture.advance(by: .seconds(2))
    let before = fixture.status.members
    for case .send(let bytes, _) in sent {
      let effects = fixture.handle(.received(bytes, from: Peer(0).address))
      #expect(effects.sent.isEmpty)
    }
    #expect(fixture.status.members.map(\.incarnation) == before.map(\.incarnation))
    #expect(fixture.status.members.count == 2)
  }

  /// A response with our nonce may come from another address than the one we asked. That does not prove that anybody at
  /// that address wants what we send there.
  @Test func `a response to our join from an address that we did not ask draws no more bytes than it brought`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let peers = (1...6).map { number in
      var peer = Peer(number)
      peer.name = String(repeating: "n", count: 60)
      return peer
    }
    fixture.join(peers)
    // Claims without names, all out of date: for each, it should hear what we hold.
    let claims = peers.dropFirst().map { peer in
      var claim = peer.record(.suspect, incarnation: peer.incarnation - 1)
      claim.name = ""
      return claim
    }
    let contact = fixture.handle(.resolved(seed: 0, [Peer(9).address], failure: nil)).sent(.join)[0]
    let elsewhere = Address(ipv4: 0xCB00_7101, port: 40_000)
    // Without its cookie it may be anybody.
    var impostor = peers[0]
    impostor.cookie = 1
    let response = impostor.message(.ack, nonce: contact.message.nonce, rumours: claims)
    let size = Wire.encode(response, cluster: NodeFixture.cluster).count
    let effects = fixture.receive(
      .ack, from: impostor, source: elsewhere, nonce: contact.message.nonce, rumours: claims)
    let told = effects.sent.filter { $0.to == elsewhere }
    #expect(!told.isEmpty)
    #expect(told.allSatisfy { $0.size <= size }, "\(told.map(\.size)) bytes for \(size)")
  }
}
