// Seeds whose datagrams a node cannot read, because they have another key: when it waits for them, and when not.
//
// A starting node waits three seconds for the value from an *authoritative* member: one that has finished its own wait.
// An unreadable datagram from a seed blocks such a node for the next ten seconds.

import Testing

@testable import UnumCore

struct OtherKeysTests {
  private static let seed = Peer(1)

  /// A node whose only seed has just been looked up, and does not respond.
  private static func fixture(size: Int? = nil) -> NodeFixture {
    var fixture = NodeFixture {
      $0.seeds = ["seed"]
      $0.size = size
    }
    fixture.resolveSeed(to: [seed.address])
    return fixture
  }

  private static let reasons: [(DropReason, IncompatiblePeer.Reason)] = [
    (.encrypted, .otherKey), (.unencrypted, .noKey),
  ]

  @Test(arguments: reasons) func `a node that starts beside members with another key waits`(
    _ reason: DropReason, _ incompatibility: IncompatiblePeer.Reason
  ) {
    var fixture = Self.fixture()
    fixture.advance(by: .seconds(1))

    _ = fixture.handle(.datagramDropped(reason, from: Self.seed.address))
    let incompatiblePeer = IncompatiblePeer(incompatibility, Self.seed.address)
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(incompatiblePeer))

    let write = fixture.requestSet(1)
    #expect(write.results == [.notReady(.blockedByPeer(incompatiblePeer))])

    // The node keeps waiting for as long as the seed keeps sending.
    for _ in 0..<20 {
      fixture.advance(by: .seconds(9))
      _ = fixture.handle(.datagramDropped(reason, from: Self.seed.address))
    }
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(incompatiblePeer))
    #expect(fixture.dropCount(reason) == 21, "the first datagram, and the 20 later ones")
  }

  @Test(arguments: reasons) func `a forged seed address cannot stop a node that already serves`(
    _ reason: DropReason, _ incompatibility: IncompatiblePeer.Reason
  ) {
    var fixture = Self.fixture(size: 1)
    fixture.advance(by: .seconds(11))

    for _ in 0..<100 { _ = fixture.handle(.datagramDropped(reason, from: Self.seed.address)) }
    #expect(fixture.node.state == .ready(.first))

    let write = fixture.requestSet(1)
    #expect(write.results == [.done(fixture.stamp(1))])
  }

  /// For example, one of many nodes has a wrong key, or somebody forges the address of a seed that is down.
  @Test(arguments: [false, true])
  func `a member ends the wait for a seed with another key only if it is authoritative`(isAuthoritative: Bool) {
    var fixture = Self.fixture()
    _ = fixture.handle(.datagramDropped(.encrypted, from: Self.seed.address))
    var other = Peer(2)
    other.isAuthoritative = isAuthoritative
    fixture.join([other])

    for _ in 0..<20 {
      fixture.advance(by: .seconds(1))
      _ = fixture.handle(.datagramDropped(.encrypted, from: Self.seed.address))
    }

    let blocked = UnreadyReason.blockedByPeer(IncompatiblePeer(.otherKey, Self.seed.address))
    let expectedReason: UnreadyReason? = isAuthoritative ? nil : blocked
    #expect(fixture.node.state.unreadyReason == expectedReason)
  }

  /// A join is longer than the datagram that caused it, and the address may be forged.
  @Test func `a seed with another key is contacted once a second, and an unverified peer never`() {
    var fixture = Self.fixture()
    fixture.advance(by: .seconds(11))

    var effects: [Effect] = []
    for source in [Self.seed.address, Peer(7).address] {
      for _ in 0..<50 { effects += fixture.handle(.datagramDropped(.encrypted, from: source)) }
    }

    #expect(effects.sent(to: Self.seed.address).count == 1)
    #expect(effects.sent(to: Peer(7).address).isEmpty)
  }

  @Test func `a seed that left and returns with another key is contacted, and an active one is not`() {
    var fixture = Self.fixture()
    fixture.join([Self.seed])
    fixture.advance(by: .seconds(2))
    let unreadable = Event.datagramDropped(.encrypted, from: Self.seed.address)

    let whileActive = fixture.handle(unreadable)
    #expect(whileActive.sent(.join).isEmpty)

    fixture.receive(from: Self.seed, rumours: [Self.seed.record(.left)])
    let afterLeaving = fixture.handle(unreadable)
    #expect(afterLeaving.sent(.join, to: Self.seed.address).count == 1)
  }
}
