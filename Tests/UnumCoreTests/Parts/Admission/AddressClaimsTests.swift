// Addresses that others claim: where a claim makes a node send datagrams, and whom it lets in.

import Testing

@testable import UnumCore

struct AddressClaimsTests {
  /// An address on the node's own machine.
  private static let loopback = Address(text: "127.0.0.1:7999")!

  private static func claiming(_ address: Address) -> Peer {
    var peer = Peer(9)
    peer.address = address
    return peer
  }

  @Test(arguments: [loopback, Address(text: "[::1]:7999")!, Address(text: "[fd00::9]:7946")!])
  func `a remote claim to a loopback address or an unsupported family gets nothing sent there`(
    claimed: Address
  ) {
    var fixture = NodeFixture { $0.reach = .ipv4 }
    fixture.join([Peer(1)])
    let source = Peer(9).address

    var effects = fixture.receiveJoin(from: Self.claiming(claimed), source: source, nonce: 5)
    effects += fixture.advance(by: .seconds(2))

    #expect(effects.sent(to: claimed).isEmpty)
    #expect(fixture.dropCount(.address) == 1)
    #expect(fixture.status.members.count == 2, "this node and peer 1")
    // The sender gets a notice, which repeats the nonce of its join.
    let notices = effects.sent(.notice)
    #expect(notices.map(\.to) == [source])
    #expect(notices.first?.message.nonce == 5)
    #expect(notices.first?.message.body == .notice(.unreachable))
  }

  @Test func `a node on our machine that is met over loopback may advertise a loopback address`() throws {
    var fixture = NodeFixture()
    let effects = fixture.receiveJoin(from: Self.claiming(Self.loopback), source: Self.loopback)
    let ping = try #require(effects.sent(.ping, to: Self.loopback).first)
    let peer = Self.claiming(Self.loopback)

    fixture.receiveAck(for: ping, from: peer)

    #expect(fixture.member(peer)?.status == .alive)
  }

  @Test func `a remote node that responds to our join cannot claim a loopback address either`() {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    let join = fixture.resolveSeed(to: [Peer(2).address]).sent(.join)[0]
    let peer = Self.claiming(Self.loopback)

    var effects = fixture.receiveAck(for: join, from: peer, source: Peer(2).address)
    effects += fixture.advance(by: .milliseconds(50))

    #expect(effects.sent(to: Self.loopback).isEmpty)
    #expect(fixture.member(peer) == nil)
  }

  /// A join beyond the rate limit usually draws a challenge, which is a ping to the claimed address.
  @Test func `in a flood no challenge goes to our own machine`() {
    var fixture = NodeFixture { $0.unverifiedPeerRate = 1 }

    var effects: [Effect] = []
    for _ in 1...20 { effects += fixture.receiveJoin(from: Self.claiming(Self.loopback), source: Peer(9).address) }

    #expect(effects.sent(to: Self.loopback).isEmpty)
  }

  /// Peer 1 makes an implausible claim about peer 2, so we ping peer 2. Meanwhile an impostor may claim to be peer 2.
  @Test(arguments: [false, true])
  func `an unverified peer's short claim does not cut short a request of our own`(hasImpostor: Bool) {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2)], responding: false)
    // Incarnations follow the wall clock, in microseconds.
    let twoDays = UInt64(Duration.seconds(2 * 86_400).microseconds)
    let implausible = Peer(2).record(incarnation: NodeFixture.wall + twoDays)

    var effects = fixture.receive(from: Peer(1), rumours: [implausible])
    if hasImpostor { fixture.receive(.gossip, from: Peer(2).withUnknownCookie, source: Peer(9).address) }
    effects += fixture.advance(by: .milliseconds(700))

    // All three of our pings go out at full length, whatever the impostor has sent.
    let pings = effects.verifyingPings(to: Peer(2).address)
    #expect(pings.map(\.size) == [Wire.introductionSize, Wire.introductionSize, Wire.introductionSize])
  }
}
