// How a node of a cluster without a name and without voters comes by its identity, and when it stores it.
//
// A node is *written* once it holds a stamp above generation 0. The identity 0 stands for none. `OtherClusterTests`
// covers what follows from different identities.

import Testing

@testable import UnumCore

struct IdentityTests {
  private static func proposal(seeds: [String], at number: Int = 0) -> UInt32 {
    let fixture = NodeFixture(address: Peer(number).address) { $0.seeds = seeds }
    return fixture.node.provenance(of: .initial).identity
  }

  /// An unwritten node without seeds, which has stored the identity 50.
  private static func unwritten(isReady: Bool, hasDisk: Bool = false) -> NodeFixture {
    var fixture = NodeFixture(provenance: Provenance(identity: 50)) { $0.hasDisk = hasDisk }
    if isReady { fixture.advance(by: .seconds(2)) }
    return fixture
  }

  private static func store(_ stamp: Stamp, identity: UInt32) -> Effect {
    .store(stamp, provenance: Provenance(identity: identity))
  }

  // MARK: Proposals

  @Test func `nodes with the same seeds propose the same identity, in whichever order and at whichever address`() {
    let proposal = Self.proposal(seeds: ["a", "b"])

    #expect(Self.proposal(seeds: ["b", "a"], at: 7) == proposal)
    #expect(Self.proposal(seeds: ["a", "c"]) != proposal)
    #expect(Self.proposal(seeds: ["ab"]) != proposal)
  }

  @Test func `a node without seeds proposes by its address, at each start the same`() {
    let proposal = Self.proposal(seeds: [])
    let restarted = NodeFixture(seed: 2, wall: NodeFixture.wall + 1_000_000, name: "other")

    #expect(restarted.statedIdentity == proposal)
    #expect(Self.proposal(seeds: [], at: 7) != proposal)
  }

  @Test func `the proposal of a node without seeds ranks before that of any node with seeds`() {
    let unseeded = (0..<20).map { Self.proposal(seeds: [], at: $0) }
    let seeded = (0..<20).map { Self.proposal(seeds: ["seed\($0)"]) }

    #expect(unseeded.min()! > 0)
    #expect(unseeded.max()! < seeded.min()!)
  }

  @Test func `a node proposes nothing under a given name, with voters, with --alone, or if it is written`() {
    let named = NodeFixture { $0.cluster = "shop" }
    let withVoters = NodeFixture { $0.voters = VoterSet(["a", "b", "c"]) }
    let alone = NodeFixture { $0.startsAlone = true }
    let written = NodeFixture(restored: .earlierWrite)

    #expect([named, withVoters, alone, written].map(\.statedIdentity) == [0, 0, 0, 0])
  }

  @Test(arguments: [Stamp.initial, .earlierWrite], [false, true])
  func `a stored identity outlasts a restart, even with --alone`(stamp: Stamp, startsAlone: Bool) {
    let fixture = NodeFixture(restored: stamp, provenance: Provenance(identity: 50)) { $0.startsAlone = startsAlone }

    #expect(fixture.statedIdentity == 50)
  }

  // MARK: Taking one

  @Test(
    arguments: [
      // Among equals, the least wins.
      (isReady: false, isOtherReady: false, other: 40, expected: 40),
      (isReady: false, isOtherReady: false, other: 60, expected: 50),
      (isReady: true, isOtherReady: true, other: 40, expected: 40),
      (isReady: true, isOtherReady: true, other: 60, expected: 50),
      // A ready node ranks before a waiting one.
      (isReady: false, isOtherReady: true, other: 60, expected: 60),
      (isReady: true, isOtherReady: false, other: 40, expected: 50),
      // None is no proposal.
      (isReady: false, isOtherReady: true, other: 0, expected: 50),
      (isReady: true, isOtherReady: true, other: 0, expected: 50),
    ] as [(Bool, Bool, UInt32, UInt32)])
  func `unwritten nodes agree on the least identity among the ready ones, or else among the waiting ones`(
    isReady: Bool, isOtherReady: Bool, other: UInt32, expected: UInt32
  ) {
    var fixture = Self.unwritten(isReady: isReady)
    var peer = Peer(2).withIdentity(other)
    peer.isAuthoritative = isOtherReady

    fixture.join([peer])

    #expect(fixture.statedIdentity == expected)
  }

  @Test func `an unwritten node without an identity takes that of another unwritten one`() {
    var fixture = NodeFixture { $0.startsAlone = true }
    fixture.advance(by: .seconds(2))

    fixture.join([Peer(2).withIdentity(60)])

    #expect(fixture.statedIdentity == 60)
  }

  @Test(arguments: [0, 60] as [UInt32], [Peer(2).holding(.laterWrite).nonAuthoritative, Peer(2).withholding])
  func `an unwritten node takes a written member's identity, even if that is none`(identity: UInt32, peer: Peer) {
    var fixture = Self.unwritten(isReady: true)

    fixture.join([peer.withIdentity(identity)])

    #expect(fixture.statedIdentity == identity)
  }

  @Test func `an unwritten node takes the identity in a post, if that has come over a link`() {
    var fixture = Self.unwritten(isReady: true)
    fixture.receiveJoin(from: Peer(3).withUnknownCookie.holding(.laterWrite).withIdentity(60))

    fixture.receivePost(from: Peer(2).withIdentity(40))
    #expect(fixture.statedIdentity == 50, "an unwritten member's post")

    fixture.receivePost(from: Peer(2).holding(.laterWrite).withIdentity(60))
    #expect(fixture.statedIdentity == 60)
  }

  @Test func `a node takes no identity from a peer that it has not verified`() {
    var fixture = Self.unwritten(isReady: true)

    fixture.receiveJoin(from: Peer(2).holding(.laterWrite).withIdentity(40))

    #expect(fixture.statedIdentity == 50)
  }

  @Test func `a written node keeps its identity beside unwritten members, and beside written ones that have none`() {
    var fixture = NodeFixture(restored: .earlierWrite, provenance: Provenance(identity: 50))

    fixture.join([Peer(2).withIdentity(40), Peer(3).holding(.laterWrite)])

    #expect(fixture.node.stamp == .laterWrite)
    #expect(fixture.statedIdentity == 50)
  }

  @Test func `a written node without an identity takes the first of a written member, and refuses the next`() {
    var fixture = NodeFixture(restored: .laterWrite)
    let latecomer = Peer(4).holding(.earlierWrite).withIdentity(30)

    fixture.join([Peer(2).withIdentity(40)])
    #expect(fixture.statedIdentity == 0)

    fixture.join([Peer(3).holding(.earlierWrite).withIdentity(60)])
    #expect(fixture.statedIdentity == 60)
    #expect(fixture.receiveJoin(from: latecomer).refuse(latecomer))
  }

  @Test func `a node with a given name takes no identity`() {
    var fixture = NodeFixture { $0.cluster = "shop" }

    fixture.join([Peer(2).withIdentity(40)])
    #expect(fixture.statedIdentity == 0)

    fixture.join([Peer(3).holding(.laterWrite).withIdentity(60)])
    #expect(fixture.statedIdentity == 0)
  }

  // MARK: Losing one

  @Test(arguments: [Stamp.initial, .earlierWrite])
  func `a first write that is forced while the node waits leaves it without an identity`(restored: Stamp) {
    var fixture = NodeFixture(restored: restored, provenance: Provenance(identity: 50)) { $0.size = 3 }
    fixture.advance(by: .seconds(2))

    let effects = fixture.request(Write(.set(1), isForced: true))

    let expected: UInt32 = restored == .initial ? 0 : 50
    #expect(effects.published.map(\.value) == [1])
    #expect(fixture.statedIdentity == expected)
  }

  @Test(arguments: [false, true])
  func `an outsider's notify leaves a node without an identity only if the node still waits`(isReady: Bool) {
    var fixture = Self.unwritten(isReady: isReady)

    fixture.receiveNotify(.initial)
    #expect(fixture.statedIdentity == 50, "generation 0 is no write")

    fixture.receiveNotify(.laterWrite)
    let expected: UInt32 = isReady ? 50 : 0
    #expect(fixture.node.stamp == .laterWrite)
    #expect(fixture.statedIdentity == expected)
  }

  @Test(arguments: [false, true])
  func `a majority that is first written while a seed is silent has no identity`(hasSeedAnswered: Bool) throws {
    var fixture = try NodeFixture.joining { $0.size = 3 }.fixture
    fixture.join([Peer(2).nonAuthoritative])
    fixture.advance(by: .seconds(5))
    if hasSeedAnswered { fixture.join([Peer(1).nonAuthoritative]) }

    #expect(fixture.requestSet(1).published.map(\.value) == [1])
    #expect((fixture.statedIdentity != 0) == hasSeedAnswered)
  }

  @Test func `nor has it if the silent seed is a member's`() throws {
    var fixture = try NodeFixture.joining { $0.size = 3 }.fixture
    var member = Peer(1).withIdentity(40)
    member.hasSilentSeed = true
    fixture.join([member])
    fixture.advance(by: .seconds(5))
    #expect(fixture.statedIdentity == 40)

    #expect(fixture.requestSet(1).published.map(\.value) == [1])
    #expect(fixture.statedIdentity == 0)
  }

  @Test func `without a size, a node that was told the value keeps the identity beside a silent seed`() throws {
    var fixture = try NodeFixture.joining().fixture
    fixture.join([Peer(2).withIdentity(40)])

    #expect(fixture.requestSet(1).published.map(\.value) == [1])
    #expect(fixture.statedIdentity == 40)
  }

  @Test(arguments: [false, true]) func `a write that has waited for readiness keeps the identity`(isForced: Bool) {
    var fixture = Self.unwritten(isReady: false)

    fixture.request(Write(.set(1), isForced: isForced))
    fixture.advance(by: .seconds(2))

    #expect(fixture.node.stamp.value == 1)
    #expect(fixture.statedIdentity == 50)
  }

  // MARK: The disk

  @Test func `a node stores its proposal once, when it becomes ready, and then beside each value`() throws {
    var fixture = NodeFixture { $0.hasDisk = true }
    let identity = try #require(fixture.statedIdentity)

    #expect(fixture.advance(by: .milliseconds(1_499)).stores == [])
    #expect(fixture.advance(by: .milliseconds(1)).stores == [Self.store(.initial, identity: identity)])

    let afterSync = fixture.handle(.stored) + fixture.advance(by: .seconds(5))
    #expect(afterSync.stores == [])

    let stamp = fixture.stamp(1)
    #expect(fixture.requestSet(1).stores == [Self.store(stamp, identity: identity)])
  }

  @Test func `a restarted node does not store again the identity that its disk has`() {
    var fixture = Self.unwritten(isReady: false, hasDisk: true)

    #expect(fixture.advance(by: .seconds(5)).stores == [])
  }

  @Test func `a member's value reaches the disk together with that member's identity`() {
    var fixture = NodeFixture { $0.hasDisk = true }

    let effects = fixture.join([Peer(2).holding(.laterWrite).withIdentity(60)]) + fixture.handle(.stored)

    #expect(effects.stores == [Self.store(.laterWrite, identity: 60)])
  }

  @Test func `an identity that changes during a sync is stored after it`() {
    var fixture = Self.unwritten(isReady: true, hasDisk: true)

    #expect(fixture.join([Peer(2).withIdentity(40)]).stores == [Self.store(.initial, identity: 40)])
    #expect(fixture.join([Peer(3).withIdentity(30)]).stores == [])
    #expect(fixture.handle(.stored).stores == [Self.store(.initial, identity: 30)])
  }

  @Test func `a written node stores the identity that it takes, even while it waits and keeps its stamp`() {
    var fixture = NodeFixture(restored: .laterWrite) { $0.hasDisk = true }

    let effects = fixture.join([Peer(2).holding(.earlierWrite).withIdentity(60).nonAuthoritative])

    #expect(effects.stores == [Self.store(.laterWrite, identity: 60)])
  }

  // MARK: Whole clusters

  @Test func `new nodes with different seeds agree on one identity, and take each other's first writes`() {
    var harness = Harness()
    harness.start("a", seeds: ["b"])
    harness.start("b", seeds: ["c"])
    harness.start("c", seeds: ["a"])
    let names = ["a", "b", "c"]
    let proposals = names.map { harness[$0].provenance(of: .initial).identity }
    harness.run(.seconds(10))

    harness.set("a", 0)
    harness.run(.microseconds(1))
    harness.set("c", 1)
    harness.run(.seconds(1))

    #expect(Set(proposals).count == 3)
    #expect(names.map { harness[$0].stamp.value } == [1, 1, 1])
    #expect(Set(names.map { harness[$0].provenance(of: .initial).identity }) == [proposals.min()!])
  }

  @Test func `a first node that is emptied and written while cut off founds the same cluster again`() {
    var harness = Harness()
    harness.startCluster(["a", "b"])
    harness.run(.seconds(5))
    harness.set("a", 0)
    harness.run(.seconds(1))

    harness.link(["a"], ["b"], isCut: true)
    harness.start("a")
    harness.run(.seconds(2))
    harness.set("a", 1)
    harness.link(["a"], ["b"], isCut: false)
    harness.run(.seconds(20))

    #expect(harness["b"].stamp.value == 1)
  }
}
