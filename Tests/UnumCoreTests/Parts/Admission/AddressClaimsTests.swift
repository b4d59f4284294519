// Addresses that others claim: where a claim makes a node send datagrams, and whom it lets in.

import Testing

@testable import UnumCore

struct AddressClaimsTests {
  /// Addresses on the node's own machine.
  private static let loopback = Address(ipv4: 0x7F00_0001, port: 7999)

  private static func claiming(_ address: Address) -> Peer {
    var peer = Peer(9)
    peer.address = address
    return peer
  }

  /// A join of full length that names this address but comes from that one.
  private static func sendJoin(_ fixture: inout NodeFixture, claiming address: Address, from source: Address)
    -> [Effect]
  {
    let peer = claiming(address)
    return fixture.receive(
      .join, from: peer, source: source, nonce: 5, rumours: [peer.record()], wantsIntroduction: true,
      padded: Wire.introductionSize)
  }

  @Test(arguments: [
    loopback, Address(high: 0, low: 1, port: 7999), Address(high: 0xFD00 << 48, low: 9, port: 7946),
  ])
  func `a remote claim to a loopback address or an unsupported family gets nothing sent there`(
    claimed: Address
  ) {
    var fixture = NodeFixture { $0.reach = .ipv4 }
    fixture.join([Peer(1)])
    let source = Peer(9).address
    let effects = Self.sendJoin(&fixture, claiming: claimed, from: source) + fixture.advance(by: .seconds(2))
    #expect(effects.sent.allSatisfy { $0.to != claimed })
    #expect(fixture.status.counters.dropCount(.address) == 1)
    #expect(fixture.status.members.count == 2)
    // The node responds at once, with the nonce of its join.
    let notices = effects.sent(.notice)
    #expect(notices.map(\.to) == [source])
    #expect(notices.first?.message.nonce == 5)
    #expect(notices.first?.message.body == .notice(.unreachable))
  }

  @Test func `a node on our machine that is met over loopback may advertise a loopback address`() throws {
    var fixture = NodeFixture()
    let effects = Self.sendJoin(&fixture, claiming: Self.loopback, from: Self.loopback)
    let ping = try #require(effects.sent(.ping, to: Self.loopback).first)
    let peer = Self.claiming(Self.loopback)
    fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
    #expect(fixture.member(peer)?.status == .alive)
  }

  @Test func `a remote node that responds to our join cannot claim a loopback address either`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let contact = fixture.handle(.resolved(seed: 0, [Peer(2).address], failure: nil)).sent(.join)[0]
    let peer = Self.claiming(Self.loopback)
    var effects = fixture.receive(
      .ack, from: peer, source: Peer(2).address, nonce: contact.message.nonce, rumours: [peer.record()])
    effects += fixture.advance(by: .milliseconds(50))
    #expect(effects.sent.allSatisfy { $0.to != Self.loopback })
    #expect(fixture.member(peer) == nil)
  }

  @Test func `in a flood no challenge goes to our own machine`() {
    var fixture = NodeFixture { $0.unverifiedPeerRate = 1 }
    var effects: [Effect] = []
    for _ in 1...20 { effects += Self.sendJoin(&fixture, claiming: Self.loopback, from: Peer(9).address) }
    #expect(effects.sent.allSatisfy { $0.to != Self.loopback })
  }

  /// A member makes an implausible claim about another, so we ping that one, and an unverified peer claims to be it.
  @Test(arguments: [false, true])
  func `an unverified peer's short claim does not cut short a request of our own`(isDisturbed: Bool) {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)], responding: false)
    let asked = fixture.receive(
      from: Peer(1), rumours: [Peer(2).record(incarnation: NodeFixture.wall + 172_800_000_000)])
    var unverifiedPeer = Peer(2)
    unverifiedPeer.cookie = 1
    if isDisturbed { fixture.receive(.gossip, from: unverifiedPeer, source: Peer(9).address) }
    let pings = (asked + fixture.advance(by: .milliseconds(700))).sent(.ping, to: Peer(2).address).filter {
      $0.message.sender.wantsIntroduction
    }
    #expect(pings.map(\.size) == [Wire.introductionSize, Wire.introductionSize, Wire.introductionSize])
  }
}
