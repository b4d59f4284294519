// A cluster calls at the address of its lost member for ever. Whoever has that address now joins it only over a `Link`.
//
// The caller has the identity 60. The node under test is peer 0, and its seed, if any, is peer 1.

import Testing

@testable import UnumCore

struct ReusedAddressTests {
  private static let seedAddress = Peer(1).address.description

  private static func fingerprint(_ name: String) -> UInt32 { UInt32(truncatingIfNeeded: Hash.of(name)) }

  /// A node that has lost a member at our address, and misses this node too.
  private static func caller(missing name: String = "elsewhere", holding stamp: Stamp = .laterWrite) -> Peer {
    var peer = Peer(2).holding(stamp).withIdentity(60)
    peer.referral = Message.Referral(isToSeed: false, knownNode: fingerprint(name))
    return peer
  }

  /// A node whose seed has been silent for as long as it prefers that seed.
  private static func withSilentSeed() throws -> NodeFixture {
    var fixture = try NodeFixture.joining().fixture
    fixture.advance(by: .seconds(3))
    return fixture
  }

  private static func answers(_ peer: Peer, on fixture: inout NodeFixture) -> Bool {
    !fixture.receiveJoin(from: peer).sent(.ack).isEmpty
  }

  // MARK: The node that has the address now

  @Test(arguments: [Stamp.initial, .laterWrite])
  func `a first node ignores the caller, and says so once a minute`(stamp: Stamp) {
    var fixture = NodeFixture()
    let caller = Self.caller(holding: stamp)

    let effects = fixture.receiveJoin(from: caller)

    #expect(effects.rawDatagrams(to: caller.address) == [])
    #expect(effects.reports.contains(.peerIgnored(caller.address, isWritten: false)))
    #expect(!fixture.receiveJoin(from: caller).reports.contains(.peerIgnored(caller.address, isWritten: false)))
  }

  @Test func `an empty node takes no value from a cluster that still lists its address`() {
    var fixture = NodeFixture()
    let caller = Self.caller()

    #expect(fixture.receivePing(from: caller).rawDatagrams(to: caller.address) == [])
    #expect(fixture.receivePost(from: caller).results == [.otherCluster])
    #expect(fixture.node.stamp == .initial)
  }

  @Test func `a written node ignores a caller that has no value, even if that is still waiting`() {
    var fixture = NodeFixture(restored: .earlierWrite, provenance: Provenance(identity: 50))

    #expect(!Self.answers(Self.caller(holding: .initial).nonAuthoritative, on: &fixture))
  }

  @Test(arguments: [false, true]) func `a ping without a value is answered only while its sender waits`(waits: Bool) {
    var fixture = NodeFixture(restored: .earlierWrite, provenance: Provenance(identity: 50))
    var peer = Self.caller(holding: .initial)
    peer.isAuthoritative = !waits

    #expect(fixture.receivePing(from: peer).sent(.ack).isEmpty != waits)
  }

  @Test func `a written node that waits for its seed keeps a member that gains an identity`() throws {
    var fixture = try NodeFixture.joining(restored: .earlierWrite).fixture
    let member = Peer(2).holding(.earlierWrite)
    fixture.join([member])

    fixture.receivePing(from: member.withIdentity(60))

    #expect(fixture.statedIdentity == 60)
  }

  @Test func `a node whose seed is silent goes on waiting for it`() throws {
    var fixture = try Self.withSilentSeed()

    #expect(!Self.answers(Self.caller(), on: &fixture))
    #expect(fixture.node.state.unreadyReason == .silentSeed(.own("seed")))
  }

  @Test func `nothing is said while the seed may still answer`() throws {
    var fixture = try NodeFixture.joining().fixture

    #expect(fixture.receiveJoin(from: Self.caller()).reports == [])
  }

  @Test func `nothing is said about a ping, because its sender has lost nobody yet`() {
    var fixture = NodeFixture()

    #expect(fixture.receivePing(from: Self.caller()).reports == [])
  }

  @Test func `neither a seed's request nor another node's answer ends the preference for the seed`() throws {
    var fixture = try NodeFixture.joining().fixture

    fixture.receiveJoin(from: Peer(1).nonAuthoritative)
    fixture.join([Peer(3).nonAuthoritative])

    #expect(!Self.answers(Self.caller(missing: "seed"), on: &fixture))
  }

  // MARK: One side has no identity

  /// A node's stamp, seeds and identity, and the caller's identity.
  private static let oneSided: [(Stamp, [String], UInt32, UInt32)] = [
    (.initial, ["seed"], 50, 0), (.earlierWrite, [], 50, 0), (.earlierWrite, [], 0, 60),
  ]

  @Test(arguments: oneSided)
  func `a caller's datagrams and posts are ignored, but not refused`(
    stamp: Stamp, seeds: [String], ours: UInt32, theirs: UInt32
  ) {
    var fixture = NodeFixture(restored: stamp, provenance: Provenance(identity: ours)) { $0.seeds = seeds }
    fixture.advance(by: .seconds(3))
    let caller = Self.caller().withIdentity(theirs)

    let effects = fixture.receiveJoin(from: caller) + fixture.receivePing(from: caller)

    #expect(effects.rawDatagrams(to: caller.address) == [])
    #expect(effects.reports.contains(.peerIgnored(caller.address, isWritten: stamp != .initial)))
    #expect(fixture.receivePost(from: caller).results == [.otherCluster])
    #expect(fixture.node.stamp == stamp)
  }

  @Test(arguments: oneSided) func `a link joins the two`(stamp: Stamp, seeds: [String], ours: UInt32, theirs: UInt32) {
    var fixture = NodeFixture(restored: stamp, provenance: Provenance(identity: ours)) { $0.seeds = seeds }
    var caller = Self.caller().withIdentity(theirs)
    caller.referral?.isToSeed = true

    fixture.join([caller])

    #expect(fixture.node.stamp == .laterWrite)
  }

  @Test func `an empty first node needs no link with a cluster that has no identity`() {
    var called = NodeFixture()
    var notified = NodeFixture()

    called.join([Self.caller().withIdentity(0)])
    notified.receivePost(from: Self.caller().withIdentity(0))

    #expect([called.node.stamp, notified.node.stamp] == [.laterWrite, .laterWrite])
  }

  @Test func `a node with a given name needs no link for an identity`() {
    var fixture = NodeFixture(restored: .earlierWrite) { $0.cluster = "shop" }

    #expect(Self.answers(Self.caller(), on: &fixture))
    #expect(fixture.receivePost(from: Self.caller()).results == [.done(.laterWrite)])
  }

  @Test func `a link with one node that has no identity admits no other`() {
    var fixture = NodeFixture(restored: .earlierWrite, provenance: Provenance(identity: 50))
    fixture.join([Peer(3).holding(.earlierWrite)])
    let caller = Self.caller().withIdentity(0)

    #expect(!Self.answers(caller, on: &fixture))
    #expect(fixture.receivePost(from: caller).results == [.otherCluster])
  }

  @Test func `a caller of 0.1.0, whose joins have no referral, is ours`() throws {
    var fixture = try Self.withSilentSeed()

    #expect(Self.answers(Peer(2).holding(.laterWrite), on: &fixture))
  }

  @Test func `a link lets in no post of another identity once we are written`() {
    var fixture = NodeFixture(provenance: Provenance(identity: 50))
    var caller = Self.caller().withUnknownCookie
    caller.referral?.isToSeed = true
    #expect(Self.answers(caller, on: &fixture))
    fixture.receivePost(from: Peer(3).holding(.earlierWrite).withIdentity(50))

    #expect(fixture.receivePost(from: caller).results == [.otherCluster])
    #expect(fixture.node.stamp == .earlierWrite)
  }

  @Test func `a caller with neither a value nor an identity needs no link`() throws {
    var fixture = try Self.withSilentSeed()

    #expect(Self.answers(Self.caller(holding: .initial).withIdentity(0), on: &fixture))
  }

  @Test func `a stamp that was written alone waits for our seed, even if it has a link and no identity`() throws {
    var fixture = try NodeFixture.joining().fixture

    #expect(!Self.answers(Self.caller(missing: "seed").withIdentity(0).marked, on: &fixture))
  }

  // MARK: Links

  @Test func `any silent seed links a caller, but not by an address that answers`() {
    var fixture = NodeFixture { $0.seeds = ["other", "seed"] }
    fixture.resolveSeed(1, to: [Peer(1).address, Peer(3).address])
    fixture.join([Peer(3).nonAuthoritative])
    fixture.advance(by: .seconds(3))

    #expect(!Self.answers(Self.caller(missing: Peer(3).address.description), on: &fixture))
    #expect(Self.answers(Self.caller(missing: Self.seedAddress), on: &fixture))
  }

  @Test func `a seed that answers under another address is ours at once`() throws {
    var (fixture, join) = try NodeFixture.joining()

    fixture.receiveAck(for: join, from: Self.caller(), source: join.to)

    #expect(fixture.statedIdentity == 60)
  }

  @Test(arguments: ["seed", seedAddress]) func `a caller that misses our silent seed is ours`(name: String) throws {
    var fixture = try Self.withSilentSeed()

    fixture.join([Self.caller(missing: name)])

    #expect(fixture.node.stamp == .laterWrite)
    #expect(fixture.statedIdentity == 60)
  }

  @Test(arguments: ["seed", seedAddress]) func `a seed that answers links no caller`(name: String) throws {
    var (fixture, join) = try NodeFixture.joining()
    fixture.receiveAck(for: join, from: Peer(1))

    #expect(!Self.answers(Self.caller(missing: name), on: &fixture))
  }

  @Test func `a caller that has us as a seed is ours`() throws {
    var fixture = try Self.withSilentSeed()
    var caller = Self.caller()
    caller.referral?.isToSeed = true

    #expect(Self.answers(caller, on: &fixture))
  }

  @Test func `the proposal of a waiting node that has us as a seed links no caller`() {
    var fixture = NodeFixture(provenance: Provenance(identity: 50))
    var newcomer = Peer(3).withIdentity(60).nonAuthoritative
    newcomer.referral = Message.Referral(isToSeed: true, knownNode: 0)
    #expect(Self.answers(newcomer, on: &fixture))

    #expect(!Self.answers(Self.caller(), on: &fixture))
    #expect(fixture.receivePost(from: Self.caller()).results == [.otherCluster])
  }

  @Test func `a caller that we have lost too is ours`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(2)])
    try fixture.crashAndAwaitDeath(of: Peer(2), within: .seconds(30))

    #expect(Self.answers(Self.caller().inNextIncarnation, on: &fixture))
  }

  @Test func `a member brings the identity that it has taken`() {
    var fixture = NodeFixture()
    fixture.join([Peer(2)])

    fixture.receivePing(from: Self.caller())

    #expect(fixture.node.stamp == .laterWrite)
  }

  @Test func `a lost member that answers our call is ours`() throws {
    var fixture = NodeFixture()
    fixture.join([Peer(2)])
    try fixture.crashAndAwaitDeath(of: Peer(2), within: .seconds(30))
    let join = try fixture.advance(untilSent: .join, within: .seconds(30))

    fixture.receiveAck(for: join, from: Self.caller().inNextIncarnation)

    #expect(fixture.node.stamp == .laterWrite)
  }

  @Test func `a first node admits the cluster that it would found, whatever it has agreed on since`() throws {
    let proposal = try #require(NodeFixture().statedIdentity)
    var fixture = NodeFixture(provenance: Provenance(identity: 50))

    #expect(Self.answers(Self.caller().withIdentity(proposal), on: &fixture))
  }

  @Test(arguments: [Settings.defaultCluster, "shop"])
  func `a stamp that was written alone needs more than to have us as a seed while ours is silent`(name: String) throws {
    var fixture = try NodeFixture.joining { $0.cluster = name }.fixture
    fixture.advance(by: .seconds(3))
    var trial = Self.caller().withIdentity(0).marked
    trial.referral?.isToSeed = true

    #expect(!Self.answers(trial, on: &fixture))
    #expect(fixture.receivePost(from: trial).results == [.otherCluster])

    trial.referral?.knownNode = Self.fingerprint("seed")
    fixture.join([trial])
    #expect(fixture.node.stamp == .laterWrite)
  }

  @Test func `a stamp that was written alone needs a link even with our own identity`() throws {
    var fixture = try Self.withSilentSeed()
    let identity = try #require(fixture.statedIdentity)

    #expect(!Self.answers(Self.caller().withIdentity(identity).marked, on: &fixture))
  }

  @Test func `a stamp that was written alone needs only to have us as a seed if none of ours is silent`() {
    var fixture = NodeFixture()
    var trial = Self.caller().marked
    trial.referral?.isToSeed = true

    #expect(Self.answers(trial, on: &fixture))
  }

  @Test func `a written node needs no link for an earlier stamp that was written alone`() {
    var fixture = NodeFixture(restored: .laterWrite, provenance: Provenance(identity: 60))

    #expect(Self.answers(Self.caller(holding: .earlierWrite).marked, on: &fixture))
  }

  // MARK: The caller

  @Test(arguments: [0, 12]) func `a join names one of the last eight losses, but not its receiver`(losses: Int) {
    let context = NodeFixture().node.context
    let lost = (0..<losses).map { Peer($0 + 1).address }
    var book = AddressBook(seeds: 0, at: context.time)
    for address in lost { book.add(address, at: context.time, context.settings) }

    let joins = (1...24 as ClosedRange<UInt64>).map { Outgoing(body: .join, destination: Peer(12).address, nonce: $0) }

    let names = lost.isEmpty ? [""] : lost.suffix(8).dropLast().map(\.description)
    #expect(Set(joins.map { book.referral(for: $0, context).knownNode }) == Set(names.map(Self.fingerprint)))
  }

  @Test func `joins say whether they go to a seed, and name each seed and former member in turn`() throws {
    var (fixture, join) = try NodeFixture.joining()
    let (lost, departed) = (Peer(2), Peer(3))
    fixture.join([lost, departed])
    fixture.silence(departed)
    fixture.receive(.gossip, from: departed, rumours: [departed.record(.left)])
    try fixture.crashAndAwaitDeath(of: lost, within: .seconds(30))

    let joins = fixture.advance(by: .seconds(120)).sent(.join)

    let named = joins.filter { $0.to == lost.address }.compactMap(\.message.referral?.knownNode)
    #expect(Set(named) == Set(["seed", departed.address.description, departed.name].map(Self.fingerprint)))
    #expect(joins.allSatisfy { $0.message.referral?.isToSeed == ($0.to == join.to) })
  }
}
