// Seeds whose datagrams a node cannot read, because they have another key: when it waits for them, and when not.

import Testing

@testable import UnumCore

struct OtherKeysTests {
  private static let seed = Peer(1)

  /// A node whose only seed has just been looked up, and does not respond.
  private static func fixture() -> NodeFixture {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    _ = fixture.handle(.resolved(seed: 0, [seed.address], failure: nil))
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
    #expect(fixture.handle(.setRequested(1, RequestID(1))).results == [.notReady(.blockedByPeer(incompatiblePeer))])
    // The seed is there, and goes on.
    for _ in 0..<20 {
      fixture.advance(by: .seconds(9))
      _ = fixture.handle(.datagramDropped(reason, from: Self.seed.address))
    }
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(incompatiblePeer))
    #expect(fixture.node.outbox.counters.dropCount(reason) == 21)
  }

  @Test(arguments: reasons) func `a forged seed address cannot stop a node that already serves`(
    _ reason: DropReason, _ incompatibility: IncompatiblePeer.Reason
  ) {
    var fixture = Self.fixture()
    fixture.advance(by: .seconds(11))
    for _ in 0..<100 { _ = fixture.handle(.datagramDropped(reason, from: Self.seed.address)) }
    #expect(fixture.node.state == .ready(.alone))
    #expect(fixture.handle(.setRequested(1, RequestID(1))).results == [.done(Stamp(generation: 1, value: 1))])
  }

  /// As when one of many has a wrong key, or somebody forges the address of a seed that is down.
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
    #expect(fixture.node.state.unreadyReason == (isAuthoritative ? nil : blocked))
  }

  /// A join is longer than the datagram that caused it, and the address may be forged.
  @Test func `a seed with another key is contacted once a second, and an unverified peer never`() {
    var fixture = Self.fixture()
    fixture.advance(by: .seconds(11))
    func contacts(_ address: Address) -> Int {
      (0..<50).reduce(0) { count, _ in
        count + fixture.handle(.datagramDropped(.encrypted, from: address)).sent.count { $0.to == address }
      }
    }
    #expect(contacts(Self.seed.address) == 1)
    #expect(contacts(Peer(7).address) == 0)
  }

  @Test func `a seed that left and returns with another key is contacted, and an active one is not`() {
    var fixture = Self.fixture()
    fixture.join([Self.seed])
    fixture.advance(by: .seconds(2))
    let unreadable = Event.datagramDropped(.encrypted, from: Self.seed.address)
    #expect(fixture.handle(unreadable).sent(.join).isEmpty)
    fixture.receive(from: Self.seed, rumours: [Self.seed.record(.left)])
    #expect(fixture.handle(unreadable).sent(.join, to: Self.seed.address).count == 1)
  }
}
