// Nodes that cannot understand each other: other versions of the protocol, other clusters.
//
// Nobody may become ready with 42 because the nodes that hold the value speak another version, and two nodes that
// cannot understand each other must not exchange headers for ever.

import Testing

@testable import UnumCore

struct IncompatiblePeerTests {
  private static let seed = Peer(1)
  /// The response of a node of another version.
  private static let otherVersion = Header(version: 9, cluster: NodeFixture.cluster).bytes

  /// A node whose only seed is peer 1 and has just been looked up.
  private static func fixture(_ change: (inout Settings) -> Void = { _ in }) -> NodeFixture {
    var fixture = NodeFixture {
      $0.seeds = ["seed"]
      change(&$0)
    }
    _ = fixture.handle(.resolved(seed: 0, [seed.address], failure: nil))
    return fixture
  }

  /// The seed sends this now, and then every second for so long.
  @discardableResult
  private static func receive(_ bytes: [UInt8], on fixture: inout NodeFixture, seconds: Int = 0) -> [Effect] {
    (0..<seconds).reduce(fixture.handle(.received(bytes, from: seed.address))) { effects, _ in
      effects + fixture.advance(by: .seconds(1)) + fixture.handle(.received(bytes, from: seed.address))
    }
  }

  @Test(arguments: [
    (Self.otherVersion, IncompatiblePeer.Reason.version(9)), (Header(version: 9, cluster: 0).bytes, .version(9)),
    (Header(cluster: Hash.of("other")).bytes, .cluster),
  ])
  func `a node whose seed cannot be understood is never ready, and takes no writes`(
    _ bytes: [UInt8], _ reason: IncompatiblePeer.Reason
  ) {
    var fixture = Self.fixture()
    #expect(fixture.handle(.setRequested(1, RequestID(1))).results.isEmpty, "it waits for the value")
    let effects = Self.receive(bytes, on: &fixture)
    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(reason, Self.seed.address))
    #expect(
      effects.results == [.notReady(.blockedByPeer(IncompatiblePeer(reason, Self.seed.address)))],
      "the write that waited")
    #expect(effects.unreadyReasons.contains(.blockedByPeer(IncompatiblePeer(reason, Self.seed.address))))
    let later = Self.receive(bytes, on: &fixture, seconds: 100)
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(reason, Self.seed.address)))
    #expect(!later.reports.contains { if case .ready = $0 { true } else { false } })
    #expect(
      fixture.handle(.setRequested(2, RequestID(2))).results == [
        .notReady(.blockedByPeer(IncompatiblePeer(reason, Self.seed.address)))
      ])
    let ack = fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 1).sent(.ack)
    #expect(ack.map(\.message.sender.isAuthoritative) == [false], "its stamp is not authoritative")
  }

  @Test func `a node becomes ready only when a peer that it understands is authoritative for a stamp`() {
    var fixture = Self.fixture()
    Self.receive(Self.otherVersion, on: &fixture)
    var newcomer = Peer(2)
    newcomer.isAuthoritative = false
    fixture.join([newcomer])
    Self.receive(Self.otherVersion, on: &fixture, seconds: 20)
    #expect(fixture.node.state.unreadyReason != nil, "two newcomers know nothing either")
    var member = Peer(3)
    member.stamp = Stamp(generation: 5, value: 7)
    fixture.join([member])
    #expect(fixture.node.state == .ready(.synchronised))
    #expect(fixture.node.stamp == member.stamp)
    _ = fixture.handle(.received(Self.otherVersion, from: Self.seed.address))
    #expect(fixture.node.state == .ready(.synchronised), "its seeds are upgraded before it")
  }

  @Test func `a node that went on alone stays ready, and says what it goes on without`() {
    var fixture = Self.fixture()
    fixture.advance(by: .seconds(4))
    Self.receive(Self.otherVersion, on: &fixture)
    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(.version(9), Self.seed.address))
    #expect(fixture.node.state == .ready(.alone))
  }

  @Test
  func `a node with a value from its disk goes on beside seeds of another version, and one from a notify does not`() {
    let kept = Stamp(generation: 7, value: 5)
    var restored = NodeFixture(restored: kept) { $0.seeds = ["seed"] }
    _ = restored.handle(.resolved(seed: 0, [Self.seed.address], failure: nil))
    var notified = Self.fixture()
    Self.receive(Self.otherVersion, on: &notified)
    _ = notified.handle(.notified(kept, by: "client", RequestID(1)))
    Self.receive(Self.otherVersion, on: &restored, seconds: 2)
    #expect(restored.node.state.unreadyReason == .starting)
    Self.receive(Self.otherVersion, on: &restored, seconds: 1)
    #expect(restored.node.state == .ready(.alone))
    #expect(restored.node.stamp == kept)
    Self.receive(Self.otherVersion, on: &notified, seconds: 5)
    #expect(notified.node.state.unreadyReason?.refusesWrites == true)
    #expect(notified.node.stamp == kept)
  }

  @Test func `only seeds block a node, and the operator can turn that off`() {
    var fixture = Self.fixture()
    for _ in 0..<2 { _ = fixture.handle(.received(Self.otherVersion, from: Peer(2).address)) }
    fixture.advance(by: .seconds(4))
    #expect(fixture.node.state == .ready(.alone))
    #expect(fixture.node.health.incompatiblePeer == nil)
    var alone = Self.fixture { $0.startsAlone = true }
    // The seed responds to each join like this.
    var told: [Report] = []
    for _ in 0..<3 {
      told += alone.handle(.received(Self.otherVersion, from: Self.seed.address)).reports
      told += alone.advance(by: .seconds(2)).reports
    }
    told.removeAll { if case .summary = $0 { true } else { false } }
    #expect(told == [.ready(.alone)])
    #expect(alone.node.health.incompatiblePeer == IncompatiblePeer(.version(9), Self.seed.address))
    #expect(alone.node.state == .ready(.alone))
  }

  @Test func `a seed that responds from another of its addresses counts too, if it repeats what we asked`() {
    var fixture = Self.fixture()
    let elsewhere = Peer(2).address
    let asked = Self.datagrams(fixture.advance(by: .seconds(1)), to: Self.seed.address)
    let other = Header(cluster: Hash.of("other"))
    for request in [[1, 2, 3], []] as [[UInt8]] {
      _ = fixture.handle(.received(other.response(to: request), from: elsewhere))
    }
    #expect(fixture.node.state.unreadyReason == .starting, "these respond to nothing")
    _ = fixture.handle(.received(other.response(to: asked[1]), from: elsewhere))
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.cluster, Self.seed.address)))
    // It is replaced by one that we understand, which advertises that other address.
    let contact = fixture.advance(by: .seconds(2)).sent(.join).last { $0.to == Self.seed.address }
    var replaced = Peer(2)
    replaced.isAuthoritative = false
    _ = fixture.receive(.ack, from: replaced, source: Self.seed.address, nonce: contact?.message.nonce ?? 0)
    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state.unreadyReason == nil)
  }

  @Test func `a damaged datagram of our own cluster does not block the node`() {
    var fixture = Self.fixture()
    var damaged = Wire.encode(Self.seed.message(.gossip), cluster: NodeFixture.cluster)
    damaged[5] ^= 1
    for _ in 0..<2 { _ = fixture.handle(.received(damaged, from: Self.seed.address)) }
    damaged[0] = 3
    for _ in 0..<2 { _ = fixture.handle(.received(damaged, from: Self.seed.address)) }
    #expect(fixture.node.state.unreadyReason == .starting)
    #expect(fixture.status.counters.dropCount(.corrupted) == 2)
  }

  @Test func `an incompatible peer counts for ten seconds, and its seed is asked every second meanwhile`() {
    var fixture = Self.fixture()
    var member = Peer(2)
    member.isAuthoritative = false
    fixture.join([member])
    fixture.advance(by: .milliseconds(2_900))
    Self.receive(Self.otherVersion, on: &fixture)
    #expect(fixture.advance(by: .milliseconds(9_999)).sent(.join, to: Self.seed.address).count >= 10)
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.version(9), Self.seed.address)))
    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `an incompatible seed is a fault of a ready node for ten seconds, or until it is a member`() {
    var fixture = Self.fixture()
    fixture.join([Peer(2)])
    _ = fixture.handle(.datagramDropped(.encrypted, from: Self.seed.address))
    var mended = fixture
    mended.join([Self.seed])
    #expect(mended.node.health.incompatiblePeer == nil)
    fixture.advance(by: .milliseconds(9_999))
    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(.otherKey, Self.seed.address))
    #expect(fixture.node.state == .ready(.synchronised))
    fixture.advance(by: .milliseconds(1))
    _ = fixture.handle(.timePassed)
    #expect(fixture.node.health.incompatiblePeer == nil)
  }

  @Test func `an incompatible seed that starts late is a fault without a gap`() {
    var harness = Harness()
    harness.start("a")
    harness.start("b", seeds: ["a", "c"])
    harness.run(.seconds(30))
    harness.configure = { $0.cluster = "other" }
    harness.start("c")
    harness.run(.seconds(3))
    let seed = IncompatiblePeer(.cluster, Harness.address("c"))
    let hasGap = harness.run(atMost: .seconds(120)) { $0["b"].health.incompatiblePeer != seed }
    #expect(!hasGap && harness["b"].state == .ready(.synchronised))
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

  /// With the last of the old nodes the value is gone.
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
    for number in 0..<2 { _ = fixture.handle(.resolved(seed: number, [Peer(number + 1).address], failure: nil)) }
    for number in [1, 2, 1] { _ = fixture.handle(.received(Self.otherVersion, from: Peer(number).address)) }
    var seeds = [Peer(1), Peer(2)]
    for index in seeds.indices { seeds[index].isAuthoritative = false }
    fixture.join([seeds[0]])
    fixture.advance(by: .seconds(5))
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.version(9), Peer(2).address)))
    fixture.join([seeds[1]])
    #expect(fixture.node.state.unreadyReason == .starting)
    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `an incompatible peer counts again when a later one is gone`() {
    var fixture = NodeFixture { $0.seeds = ["one", "two"] }
    for number in 0..<2 { _ = fixture.handle(.resolved(seed: number, [Peer(number + 1).address], failure: nil)) }
    for number in [2, 1, 2, 2] { _ = fixture.handle(.received(Self.otherVersion, from: Peer(number).address)) }
    var replaced = Peer(2)
    replaced.isAuthoritative = false
    fixture.join([replaced])
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.version(9), Peer(1).address)))
  }

  @Test func `a node that waits for a blocked member goes on when that member is no longer blocked`() {
    var fixture = Self.fixture()
    var member = Peer(3)
    member.isAuthoritative = false
    member.isBlockedBySeed = true
    let effects = fixture.join([member])
    #expect(effects.unreadyReasons.contains(.blockedByPeer(IncompatiblePeer(.peerIsItselfBlocked, member.address))))
    fixture.advance(by: .seconds(10))
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.peerIsItselfBlocked, member.address)))
    #expect(fixture.node.health.incompatiblePeer == IncompatiblePeer(.peerIsItselfBlocked, member.address))
    // It saw no such seed itself, so it says nothing, or two would wait for each other for ever.
    member.isBlockedBySeed = false
    let ack = fixture.receive(.ping(target: Peer(0).address), from: member, nonce: 1).sent(.ack)
    #expect(ack.map(\.message.sender.isBlockedBySeed) == [false])
    fixture.responding = [member]
    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `a node that a seed blocks says so in its datagrams, and a forged flag is ignored`() {
    var held = Self.fixture()
    Self.receive(Self.otherVersion, on: &held)
    let ack = held.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 1).sent(.ack)
    #expect(ack.map(\.message.sender.isBlockedBySeed) == [true])
    var forged = Peer(4).message(.gossip)
    forged.sender.isBlockedBySeed = true
    var other = Self.fixture()
    _ = other.handle(.received(Wire.encode(forged, cluster: NodeFixture.cluster), from: Peer(9).address))
    other.advance(by: .seconds(4))
    #expect(other.node.state == .ready(.alone))
  }

  @Test func `a newcomer with a wrong seed does not stop a cluster in which nobody has written`() {
    var first = NodeFixture()
    var alone = Self.fixture()
    alone.advance(by: .seconds(4))
    var newcomer = Peer(3)
    newcomer.isAuthoritative = false
    newcomer.isBlockedBySeed = true
    first.join([newcomer])
    alone.join([newcomer])
    #expect(first.node.state == .ready(.synchronised))
    #expect(alone.node.state == .ready(.synchronised))
    first.advance(by: .seconds(2))
    let ack = first.receive(.ping(target: Peer(0).address), from: newcomer, nonce: 1).sent(.ack)
    #expect(ack.map(\.message.sender.isAuthoritative) == [true])
  }

  @Test func `two clusters that name each other as seeds exchange a few bytes a second and nothing else`() {
    var harness = Harness()
    harness.start("a")
    harness.configure = { $0.cluster = "other" }
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(60))
    let sent = harness.log.filter { if case .send = $0.effect { true } else { false } }
    #expect(sent.count { $0.name == "b" } < 100)
    #expect(sent.count { $0.name == "a" } < 100)
    let headers = sent.filter {
      if case .send(let bytes, _) = $0.effect { bytes.count == Wire.incompatibleResponseSize } else { false }
    }
    #expect(!headers.isEmpty)
    #expect(headers.allSatisfy { $0.name == "a" })
  }

  private static func datagrams(_ effects: [Effect], to address: Address) -> [[UInt8]] {
    effects.compactMap { if case .send(let bytes, address) = $0 { bytes } else { nil } }
  }
}
