// Nodes that cannot understand each other: other versions of the protocol, other clusters.
//
// A node must not become ready with its initial value while nodes of another version hold the real one. And two
// nodes that cannot understand each other must not exchange headers for ever.
//
// A starting node waits three seconds for the value from an *authoritative* member: one that has finished its own wait.
// An incompatible seed *blocks* it beyond that time, until ten seconds after the seed's last response.

import Testing

@testable import UnumCore

struct IncompatiblePeerTests {
  private static let seed = Peer(1)
  /// The response of a node of another version.
  private static let otherVersion = Header(version: 9, cluster: NodeFixture.cluster).bytes

  /// A node whose only seed is peer 1 and has just been looked up.
  private static func fixture(_ configure: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture {
      $0.seeds = ["seed"]
      configure(&$0)
    }
    fixture.resolveSeed(to: [seed.address])
    return fixture
  }

  /// The same node in a cluster of one, which does not wait for a seed that is merely silent.
  private static func fixtureWithSize() -> NodeFixture { fixture { $0.size = 1 } }

  /// The seed sends this now, and then every second for so long.
  @discardableResult
  private static func receive(_ bytes: [UInt8], on fixture: inout NodeFixture, seconds: Int = 0) -> [Effect] {
    var effects = fixture.handle(.received(bytes, from: seed.address))
    for _ in 0..<seconds {
      effects += fixture.advance(by: .seconds(1))
      effects += fixture.handle(.received(bytes, from: seed.address))
    }
    return effects
  }

  @Test(arguments: [
    (Self.otherVersion, IncompatiblePeer.Reason.version(9)),
    // If both the version and the cluster differ, the version is reported.
    (Header(version: 9, cluster: 0).bytes, .version(9)),
    (Header(cluster: Hash.of("other")).bytes, .cluster),
  ])
  func `a node whose seed cannot be understood is never ready, and takes no writes`(
    _ bytes: [UInt8], _ reason: IncompatiblePeer.Reason
  ) {
    var fixture = Self.fixture()
    let incompatibleSeed = IncompatiblePeer(reason, Self.seed.address)
    let blocked = UnreadyReason.blockedByPeer(incompatibleSeed)

    let earlyWrite = fixture.requestSet(1)
    #expect(earlyWrite.results.isEmpty, "the write waits for the value")

    let effects = Self.receive(bytes, on: &fixture)
    #expect(fixture.node.health.incompatiblePeer == incompatibleSeed)
    #expect(effects.results == [.notReady(blocked)], "the write that waited")
    #expect(effects.unreadyReasons.contains(blocked))

    let later = Self.receive(bytes, on: &fixture, seconds: 100)
    #expect(fixture.node.state.unreadyReason == blocked)
    #expect(later.readyReports.isEmpty)

    let lateWrite = fixture.requestSet(2, id: 2)
    #expect(lateWrite.results == [.notReady(blocked)])

    let ack = fixture.receivePing(from: Peer(2)).sent(.ack)
    #expect(ack.map(\.message.sender.isAuthoritative) == [false], "its stamp is not authoritative")
  }

  @Test func `a node becomes ready only when a peer that it understands is authoritative for a stamp`() {
    var fixture = Self.fixture()
    Self.receive(Self.otherVersion, on: &fixture)
    let newcomer = Peer(2).nonAuthoritative
    fixture.join([newcomer])

    Self.receive(Self.otherVersion, on: &fixture, seconds: 20)
    #expect(fixture.node.state.unreadyReason != nil, "the newcomer does not know the value either")

    var member = Peer(3)
    member.stamp = Stamp(generation: 5, value: 7)
    fixture.join([member])
    #expect(fixture.node.state == .ready(.synchronised))
    #expect(fixture.node.stamp == member.stamp)

    _ = fixture.handle(.received(Self.otherVersion, from: Self.seed.address))
    #expect(fixture.node.state == .ready(.synchronised), "a ready node stays ready when its seeds are upgraded")
  }

  @Test func `a node that became ready alone stays ready, and reports the incompatible seed`() {
    var fixture = Self.fixtureWithSize()
    fixture.advance(by: .seconds(4))

    Self.receive(Self.otherVersion, on: &fixture)

    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(.version(9), Self.seed.address))
    #expect(fixture.node.state == .ready(.first))
  }

  @Test func `a node with a value from its disk becomes ready beside a seed of another version`() {
    let stamp = Stamp(generation: 7, value: 5)
    var fixture = NodeFixture(restored: stamp) { $0.seeds = ["seed"] }
    fixture.resolveSeed(to: [Self.seed.address])

    Self.receive(Self.otherVersion, on: &fixture, seconds: 2)
    #expect(fixture.node.state.unreadyReason == .starting)

    Self.receive(Self.otherVersion, on: &fixture, seconds: 1)
    #expect(fixture.node.state == .ready(.cutOff))
    #expect(fixture.node.stamp == stamp)
  }

  @Test func `a node with a value from a notify stays blocked by a seed of another version`() {
    let stamp = Stamp(generation: 7, value: 5)
    var fixture = Self.fixture()
    Self.receive(Self.otherVersion, on: &fixture)
    _ = fixture.handle(.notified(stamp, by: "client", RequestID(1)))

    Self.receive(Self.otherVersion, on: &fixture, seconds: 5)

    #expect(fixture.node.state.unreadyReason?.refusesWrites == true)
    #expect(fixture.node.stamp == stamp)
  }

  @Test func `an incompatible peer that is not a seed does not block a node`() {
    var fixture = Self.fixtureWithSize()

    for _ in 0..<2 { _ = fixture.handle(.received(Self.otherVersion, from: Peer(2).address)) }
    fixture.advance(by: .seconds(4))

    #expect(fixture.node.state == .ready(.first))
    #expect(fixture.node.health.incompatiblePeer == nil)
  }

  @Test func `an incompatible seed does not block a node that may start alone`() {
    var alone = Self.fixture { $0.startsAlone = true }
    var reports: [Report] = []
    for _ in 0..<3 {
      reports += alone.handle(.received(Self.otherVersion, from: Self.seed.address)).reports
      reports += alone.advance(by: .seconds(2)).reports
    }
    // Ignore the periodic summaries.
    reports.removeAll { if case .summary = $0 { true } else { false } }

    #expect(reports == [.ready(.cutOff)])
    #expect(alone.node.health.incompatiblePeer == IncompatiblePeer(.version(9), Self.seed.address))
    #expect(alone.node.state == .ready(.cutOff))
  }

  @Test func `a seed that responds from another of its addresses counts too, if it repeats the hash of our join`()
    throws
  {
    var fixture = Self.fixture()
    let elsewhere = Peer(2).address
    let joins = fixture.advance(by: .seconds(1)).rawDatagrams(to: Self.seed.address)
    let other = Header(cluster: Hash.of("other"))

    for request in [[1, 2, 3], []] as [[UInt8]] {
      _ = fixture.handle(.received(other.response(to: request), from: elsewhere))
    }
    #expect(fixture.node.state.unreadyReason == .starting, "the node sent neither request")

    _ = fixture.handle(.received(other.response(to: joins[1]), from: elsewhere))
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.cluster, Self.seed.address)))

    // A compatible node replaces the seed, and advertises that other address.
    let laterJoins = fixture.advance(by: .seconds(2)).sent(.join, to: Self.seed.address)
    let nonce = try #require(laterJoins.last).message.nonce
    fixture.join([Peer(2).nonAuthoritative])
    fixture.receive(.ack, from: Peer(2).nonAuthoritative, source: Self.seed.address, nonce: nonce)
    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state.unreadyReason == nil)
  }

  @Test func `a damaged datagram of our own cluster does not block the node`() {
    var fixture = Self.fixture()
    var damaged = Wire.encode(Self.seed.message(.gossip), cluster: NodeFixture.cluster)
    let versionOffset = 0
    let offsetInClusterHash = 5

    damaged[offsetInClusterHash] ^= 1
    for _ in 0..<2 { _ = fixture.handle(.received(damaged, from: Self.seed.address)) }
    damaged[versionOffset] = 3
    for _ in 0..<2 { _ = fixture.handle(.received(damaged, from: Self.seed.address)) }

    #expect(fixture.node.state.unreadyReason == .starting)
    // Only two of the four count as corrupted, because the version is checked before the checksum.
    #expect(fixture.dropCount(.corrupted) == 2)
  }

  @Test func `an incompatible peer counts for ten seconds, and its seed is asked every second meanwhile`() {
    var fixture = Self.fixtureWithSize()
    let member = Peer(2).nonAuthoritative
    fixture.join([member])
    // The seed responds just before the node's wait would end.
    fixture.advance(by: .milliseconds(2_900))

    Self.receive(Self.otherVersion, on: &fixture)
    let effects = fixture.advance(by: .milliseconds(9_999))
    #expect(effects.sent(.join, to: Self.seed.address).count >= 10)
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.version(9), Self.seed.address)))

    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `an incompatible seed is a fault of a ready node for ten seconds, or until it is a member`() {
    var fixture = Self.fixture()
    fixture.join([Peer(2)])
    // The seed sends a datagram that the node has no key for.
    _ = fixture.handle(.datagramDropped(.encrypted, from: Self.seed.address))
    var withSeedAsMember = fixture

    withSeedAsMember.join([Self.seed])
    #expect(withSeedAsMember.node.health.incompatiblePeer == nil)

    fixture.advance(by: .milliseconds(9_999))
    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(.otherKey, Self.seed.address))
    #expect(fixture.node.state == .ready(.synchronised))

    fixture.advance(by: .milliseconds(1))
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.health.incompatiblePeer == nil)
  }

  @Test func `an incompatible seed that starts late is reported without interruption`() {
    var harness = Harness()
    harness.start("a")
    harness.start("b", seeds: ["a", "c"])
    harness.run(.seconds(30))
    harness.configure = { $0.cluster = "other" }
    harness.start("c")
    harness.run(.seconds(3))
    let seed = IncompatiblePeer(.cluster, Harness.address("c"))

    let hasGap = harness.run(atMost: .seconds(120)) { $0["b"].health.incompatiblePeer != seed }

    #expect(!hasGap)
    #expect(harness["b"].state == .ready(.synchronised))
  }

  private static let names = ["a", "b", "c"]

  /// Three nodes that name each other as seeds and hold 7. Those that start from now on cannot understand them.
  private static func clusterBeforeItsUpgrade() -> Harness {
    var harness = Harness()
    for name in names { harness.start(name, seeds: names) }
    harness.run(.seconds(5))
    harness.set("a", 7)
    harness.run(.seconds(1))
    harness.configure = { $0.cluster = "the next version's" }
    return harness
  }

  /// The value is lost when the last old node stops.
  @Test func `when all nodes are replaced one by one, no new one is ready until the last old one is gone`() {
    var harness = Self.clusterBeforeItsUpgrade()

    for name in Self.names.prefix(2) {
      harness.crash(name)
      harness.start(name, seeds: Self.names)
      harness.run(.milliseconds(1_500))
    }
    harness.run(.seconds(60))
    #expect(Self.names.prefix(2).allSatisfy { harness[$0].state.unreadyReason != nil })

    harness.crash("c")
    harness.start("c", seeds: Self.names)
    harness.run(.seconds(10))
    for name in Self.names {
      #expect(harness[name].state.unreadyReason == nil, "\(name)")
      #expect(harness[name].stamp == .initial)
    }
  }

  @Test func `a seed that we understand after all no longer blocks us, but the others still do`() {
    var fixture = NodeFixture { $0.seeds = ["one", "two"] }
    fixture.resolveSeed(0, to: [Peer(1).address])
    fixture.resolveSeed(1, to: [Peer(2).address])
    for number in [1, 2, 1] { _ = fixture.handle(.received(Self.otherVersion, from: Peer(number).address)) }

    fixture.join([Peer(1).nonAuthoritative])
    fixture.advance(by: .seconds(5))
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.version(9), Peer(2).address)))

    fixture.join([Peer(2).nonAuthoritative])
    #expect(fixture.node.state.unreadyReason == .starting)

    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `when the incompatible seed that responded last is replaced, the other one still blocks`() {
    var fixture = NodeFixture { $0.seeds = ["one", "two"] }
    fixture.resolveSeed(0, to: [Peer(1).address])
    fixture.resolveSeed(1, to: [Peer(2).address])
    for number in [2, 1, 2, 2] { _ = fixture.handle(.received(Self.otherVersion, from: Peer(number).address)) }
    let replaced = Peer(2).nonAuthoritative

    fixture.join([replaced])

    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.version(9), Peer(1).address)))
  }

  @Test func `a node that waits for a blocked member goes on when that member is no longer blocked`() {
    var fixture = Self.fixtureWithSize()
    var member = Peer(3).nonAuthoritative
    member.isBlockedBySeed = true

    let effects = fixture.join([member])
    #expect(effects.unreadyReasons.contains(.blockedByPeer(IncompatiblePeer(.peerIsItselfBlocked, member.address))))

    fixture.advance(by: .seconds(10))
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.peerIsItselfBlocked, member.address)))
    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(.peerIsItselfBlocked, member.address))

    // The node does not pass the flag on, or two nodes could wait for each other for ever.
    member.isBlockedBySeed = false
    let ack = fixture.receivePing(from: member).sent(.ack)
    #expect(ack.map(\.message.sender.isBlockedBySeed) == [false])

    fixture.responding = [member]
    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `a node that a seed blocks says so in its datagrams, and a forged flag is ignored`() {
    var blocked = Self.fixture()
    Self.receive(Self.otherVersion, on: &blocked)

    let ack = blocked.receivePing(from: Peer(2)).sent(.ack)
    #expect(ack.map(\.message.sender.isBlockedBySeed) == [true])

    var forged = Peer(4).message(.gossip)
    forged.sender.isBlockedBySeed = true
    var other = Self.fixtureWithSize()
    // The flag comes from a peer that is not a member, and not even from its address.
    other.receive(message: forged, source: Peer(9).address)
    other.advance(by: .seconds(4))
    #expect(other.node.state == .ready(.first))
  }

  @Test func `a newcomer with a wrong seed does not stop a cluster in which nobody has written`() {
    // `first` still waits, but has no seeds. `alone` has given up waiting for its seed.
    var first = NodeFixture()
    var alone = Self.fixtureWithSize()
    alone.advance(by: .seconds(4))
    var newcomer = Peer(3).nonAuthoritative
    newcomer.isBlockedBySeed = true
    first.join([newcomer])

    alone.join([newcomer])
    #expect(alone.node.state == .ready(.synchronised))

    first.advance(by: .seconds(2))
    #expect(first.node.state == .ready(.synchronised))
    let ack = first.receivePing(from: newcomer).sent(.ack)
    #expect(ack.map(\.message.sender.isAuthoritative) == [true])
  }

  @Test func `a node and its seed in another cluster exchange a few bytes a second and nothing else`() {
    var harness = Harness()
    harness.start("a")
    harness.configure = { $0.cluster = "other" }
    harness.start("b", seeds: ["a"])

    harness.run(.seconds(60))

    let sentByA = harness.log.filter { $0.name == "a" }.map(\.effect).datagramSizes
    let sentByB = harness.log.filter { $0.name == "b" }.map(\.effect).datagramSizes
    #expect(sentByA.count < 100)
    #expect(sentByB.count < 100)
    // a responds to the joins of b, but b must not respond to those responses.
    #expect(sentByA.contains(Wire.incompatibleResponseSize))
    #expect(!sentByB.contains(Wire.incompatibleResponseSize))
  }
}

extension [Effect] {
  fileprivate var datagramSizes: [Int] { compactMap { if case .send(let bytes, _) = $0 { bytes.count } else { nil } } }
}
