// Two written nodes with different identities refuse each other's datagrams and posts.
//
// A node is *written* once it holds a stamp above generation 0. The node under test has the identity 50, and the other
// cluster 60. `IdentityTests` covers how a node comes by its identity.

import Testing

@testable import UnumCore

struct OtherClusterTests {
  private static let own = Provenance(identity: 50)
  private static let ownStamp = Stamp(generation: 15, value: 7)
  /// Nodes of the other cluster: behind the node under test, level with it, ahead of it, and with a withheld stamp.
  private static let others = [
    Peer(2).holding(.earlierWrite), Peer(2).holding(ownStamp), Peer(2).holding(.laterWrite), Peer(2).withholding,
  ].map { $0.withIdentity(60) }
  private static let stranger = Peer(2).holding(.laterWrite).withIdentity(60)
  private static let refusingSeed = IncompatiblePeer(.otherValue, Peer(1).address)

  private static func written() -> NodeFixture {
    var fixture = NodeFixture(restored: ownStamp, provenance: own)
    fixture.advance(by: .seconds(2))
    return fixture
  }

  /// Delivers a message as 0.1.0 would send it: without the header's flag, so that the identity's bytes mean nothing.
  private static func receiveFromOldVersion(_ message: Message, on fixture: inout NodeFixture) {
    var bytes = Array(Wire.encode(message, cluster: fixture.cluster).dropLast(Wire.checksumSize))
    bytes[Header.flagsOffset] = 0
    _ = fixture.handle(.received(bytes + Checksum.crc32c(bytes[...]).bigEndianBytes, from: message.sender.address))
  }

  // MARK: Datagrams and posts

  @Test(arguments: others) func `a join from another cluster is refused, counted and reported`(other: Peer) {
    var fixture = Self.written()

    let effects = fixture.receiveJoin(from: other)

    #expect(effects.refuse(other))
    #expect(effects.refusedPeers == [other.address])
    #expect(fixture.dropCount(.cluster) == 1)
    #expect(fixture.node.health.incompatiblePeer == nil, "only a seed raises the alarm")
  }

  @Test(arguments: others) func `a member that turns up with another cluster's value is refused`(other: Peer) {
    var fixture = Self.written()
    fixture.join([Peer(2)])

    let effects = fixture.receivePing(from: other)

    #expect(effects.refuse(other))
    #expect(fixture.node.stamp == Self.ownStamp)
  }

  @Test(arguments: others) func `a seed that acks with another cluster's value raises the alarm`(other: Peer) throws {
    var (fixture, join) = try NodeFixture.joining(restored: Self.ownStamp, provenance: Self.own)
    var seed = other
    seed.address = join.to

    let effects = fixture.receiveAck(for: join, from: seed)

    #expect(effects.rawDatagrams(to: seed.address) == [])
    #expect(fixture.member(seed) == nil)
    #expect(fixture.node.stamp == Self.ownStamp)
    #expect(fixture.node.health.incompatiblePeer == Self.refusingSeed)
  }

  @Test func `a refused seed is reported by the address that we called`() throws {
    var (fixture, join) = try NodeFixture.joining(restored: Self.ownStamp, provenance: Self.own)

    let effects = fixture.receiveAck(for: join, from: Self.stranger, source: join.to)

    #expect(effects.refusedPeers == [join.to])
  }

  @Test(arguments: [Stamp.earlierWrite, .laterWrite]) func `a post from another cluster is refused`(stamp: Stamp) {
    var fixture = Self.written()

    let effects = fixture.receivePost(from: Peer(2).holding(stamp).withIdentity(60))

    #expect(effects.results == [.otherCluster])
    #expect(fixture.node.stamp == Self.ownStamp)
  }

  @Test(arguments: [Provenance(identity: 50), nil])
  func `a post with our identity is merged, and so is an outsider's`(provenance: Provenance?) {
    var fixture = Self.written()

    let effects = fixture.handle(.notified(.laterWrite, by: "other", RequestID(1), provenance: provenance))

    #expect(effects.results == [.done(.laterWrite)])
    #expect(fixture.node.stamp == .laterWrite)
    #expect(fixture.statedProvenance == Self.own)
  }

  @Test func `an unwritten node with another identity is welcome`() {
    var fixture = Self.written()
    let newcomer = Peer(2).withIdentity(60)

    fixture.join([newcomer])

    #expect(fixture.member(newcomer)?.status == .alive)
    #expect(fixture.receivePost(from: newcomer).results == [.done(.initial)])
  }

  @Test func `a write that is still on its way to the disk makes a node written`() {
    var fixture = NodeFixture(provenance: Self.own) { $0.hasDisk = true }
    fixture.advance(by: .seconds(2))
    fixture.requestSet(0)

    #expect(fixture.node.stamp == .initial)
    #expect(fixture.receiveJoin(from: Self.stranger).refuse(Self.stranger))
    #expect(fixture.receivePost(from: Self.stranger).results == [.otherCluster])
  }

  @Test func `a node states its identity in posts to live and dead members`() throws {
    var fixture = Self.written()
    fixture.join([Peer(2)])
    #expect(fixture.advance(by: .seconds(30)).postedProvenances.last == Self.own)

    try fixture.crashAndAwaitDeath(of: Peer(2), within: .seconds(30))
    #expect(fixture.advance(by: .seconds(30)).postedProvenances.last == Self.own)
  }

  @Test func `a node that withholds its timed stamp still states its identity`() throws {
    let timed = Stamp.timed(generation: 15, value: 1, seconds: 60, then: 0)
    let fixture = NodeFixture(restored: timed, provenance: Self.own)

    let ack = try #require(fixture.ack)

    #expect(ack.withholdsStamp)
    #expect(ack.provenance == Self.own)
  }

  @Test(arguments: [Stamp.initial, ownStamp])
  func `a written sender of 0.1.0 has no identity, whatever its bytes are`(restored: Stamp) {
    var fixture = NodeFixture(restored: restored, provenance: Self.own)
    fixture.join([Peer(2)])

    Self.receiveFromOldVersion(Self.stranger.message(.gossip), on: &fixture)

    let expected: UInt32 = restored == .initial ? 0 : 50
    #expect(fixture.node.stamp == .laterWrite)
    #expect(fixture.statedIdentity == expected)
  }

  @Test func `refusals are reported once a minute`() {
    var fixture = Self.written()
    fixture.receiveJoin(from: Self.stranger)

    fixture.advance(by: .milliseconds(59_999))
    #expect(fixture.receiveJoin(from: Self.stranger).refusedPeers == [])

    fixture.advance(by: .milliseconds(1))
    #expect(fixture.receiveJoin(from: Self.stranger).refusedPeers == [Self.stranger.address])
  }

  @Test func `two clusters that were written apart stay apart, and both say so`() {
    var harness = Harness()
    harness.start("a", seeds: ["a"])
    harness.start("b")
    harness.run(.seconds(10))
    harness.set("a", 0)
    harness.set("b", 1)

    // The name of a's seed comes to lead to b.
    harness.handle("a", .resolved(seed: 0, [Harness.address("b")], failure: nil))
    harness.run(.milliseconds(100))

    #expect(["a", "b"].map { harness[$0].stamp.value } == [0, 1])
    #expect(["a", "b"].map { harness.status(on: $0).members.count } == [1, 1])
    #expect(harness.effects(since: 0).refusedPeers == ["a", "b"].map(Harness.address))
    #expect(harness["a"].health.incompatiblePeer == IncompatiblePeer(.otherValue, Harness.address("b")))
    #expect(harness["a"].state.unreadyReason == nil, "a ready node stays ready")
  }

  // MARK: Strangers at a new node

  @Test(arguments: [stranger, stranger.withholding])
  func `a new node ignores a written stranger for three seconds while its seed is silent`(stranger: Peer) throws {
    var fixture = try NodeFixture.joining().fixture

    fixture.advance(by: .milliseconds(2_999))
    #expect(fixture.receiveJoin(from: stranger).rawDatagrams(to: stranger.address) == [])
    fixture.receivePost(from: Self.stranger)
    #expect(fixture.node.stamp == .initial)

    fixture.advance(by: .milliseconds(1))
    fixture.join([stranger])
    #expect(fixture.statedIdentity == 60)
  }

  @Test(arguments: [false, true])
  func `a seed's answer ends that, unless it withholds the stamp`(withholds: Bool) throws {
    var fixture = NodeFixture { $0.seeds = ["seed", "silent"] }
    let join = try #require(fixture.resolveSeed(to: [Peer(1).address]).sent(.join).first)
    let seed = withholds ? Peer(1).withholding.withIdentity(50) : Peer(1).nonAuthoritative

    fixture.receiveAck(for: join, from: seed)
    let responses = fixture.receiveJoin(from: Self.stranger).rawDatagrams(to: Self.stranger.address)

    #expect(responses.isEmpty == withholds)
  }

  @Test func `a written seed is no stranger, whether it answers or asks`() throws {
    let seed = Peer(1).holding(.laterWrite).withIdentity(60)
    var (answered, join) = try NodeFixture.joining()
    var asked = answered

    answered.receiveAck(for: join, from: seed)
    asked.join([seed])

    #expect([answered.node.stamp, asked.node.stamp] == [.laterWrite, .laterWrite])
  }

  @Test(arguments: [0, 50] as [UInt32])
  func `a written node with our identity or with none is no stranger`(identity: UInt32) throws {
    var fixture = try NodeFixture.joining(provenance: Self.own).fixture

    fixture.join([Self.stranger.withIdentity(identity)])

    #expect(fixture.node.stamp == .laterWrite)
  }

  @Test(arguments: [[], ["itself"]]) func `a node that has no seed to wait for knows no strangers`(seeds: [String]) {
    var fixture = NodeFixture { $0.seeds = seeds }
    if !seeds.isEmpty { fixture.resolveSeed(to: [Peer(0).address]) }

    fixture.join([Self.stranger])

    #expect(fixture.node.stamp == .laterWrite)
  }

  // MARK: A starting node that its seed refuses

  @Test func `a refused node is unready and has no value, until ten seconds after the last refusal`() throws {
    var (fixture, join) = try NodeFixture.joining(restored: Self.ownStamp, provenance: Self.own)
    let blocked = UnreadyReason.blockedByPeer(Self.refusingSeed)

    #expect(fixture.receiveRefusal(of: join).refusedPeers == [join.to])
    for _ in 0..<10 {
      join = try fixture.advance(untilSent: .join, within: .seconds(5))
      fixture.receiveRefusal(of: join)
    }
    fixture.advance(by: .milliseconds(9_999))
    #expect(fixture.node.state.unreadyReason == blocked)
    #expect(fixture.node.state.withholdsValue)
    #expect(fixture.request(Write(.set(1), isForced: true)).results == [.notReady(blocked)])

    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.state == .ready(.cutOff))
  }

  @Test(arguments: [false, true])
  func `a refused node goes on, with the alarm, if it has a member or may start alone`(startsAlone: Bool) throws {
    var (fixture, join) = try NodeFixture.joining(restored: Self.ownStamp, provenance: Self.own) {
      $0.startsAlone = startsAlone
    }

    fixture.receiveRefusal(of: join)
    if !startsAlone { fixture.join([Peer(2).nonAuthoritative]) }
    fixture.advance(by: .seconds(3))

    #expect(fixture.node.state.unreadyReason == nil)
    #expect(!fixture.node.state.withholdsValue)
    #expect(fixture.node.health.incompatiblePeer == Self.refusingSeed)
  }

  @Test func `a refusal gets no response, and one that responds to no join changes nothing`() throws {
    var (fixture, join) = try NodeFixture.joining(restored: Self.ownStamp, provenance: Self.own)
    join.to = Peer(9).address
    join.message.nonce += 1

    #expect(fixture.receiveRefusal(of: join) == [])
    #expect(fixture.node.state.unreadyReason == .starting)
  }
}
