// When a starting node becomes ready and authoritative, and what happens to writes until then.
//
// A starting node waits for the cluster's value, and is *authoritative* once that wait is over. The wait ends when an
// authoritative member sends its stamp, or 3 s after the seeds' first look-up (1.5 s without seeds). A ready node is
// `.synchronised` with its members, `.first` if it needs none, or `.cutOff` if it is cut off. `size` is the configured
// size of the cluster, and a majority includes the node itself. `SilentSeedTests` covers a node that has
// neither a value nor a size, and whose seed is silent.

import Testing

@testable import UnumCore

struct ReadinessGateTests {
  private static let seed = Peer(1)
  private static let stored = Stamp(generation: 1, value: 7)

  /// A node with so many seeds, none of which has been looked up.
  private static func fixture(seeds: Int, restored: Stamp = .initial) -> NodeFixture {
    let names = (0..<seeds).map { "seed\($0)" }
    return NodeFixture(restored: restored) { $0.seeds = names }
  }

  /// A node whose only seed has just been looked up, and is silent.
  private static func lookedUp(restored: Stamp = .initial, _ configure: (inout Settings) -> Void = { _ in })
    -> NodeFixture
  {
    var fixture = NodeFixture(restored: restored) {
      $0.seeds = ["seed"]
      configure(&$0)
    }
    fixture.resolveSeed(to: [seed.address])
    return fixture
  }

  /// Expects the node to become ready after exactly this time, and not a millisecond earlier.
  private static func expectReady(_ fixture: inout NodeFixture, _ connectivity: Connectivity, after wait: Duration) {
    let beforeDeadline = fixture.advance(by: wait - .milliseconds(1))
    let atDeadline = fixture.advance(by: .milliseconds(1))
    #expect(beforeDeadline.readyReports == [])
    #expect(atDeadline.readyReports == [connectivity])
  }

  /// Pings the node, and expects one ack with this flag.
  private static func expectAck(
    _ fixture: inout NodeFixture, to peer: Peer = Peer(1), isAuthoritative: Bool,
    sourceLocation: SourceLocation = #_sourceLocation
  ) {
    let acks = fixture.receivePing(from: peer).sent(.ack)
    #expect(acks.map(\.message.sender.isAuthoritative) == [isAuthoritative], sourceLocation: sourceLocation)
  }

  /// The node may be a cluster's first one that has restarted, and its readers must not get the initial value.
  @Test func `a node without seeds is unready for 1.5 s, and has no value meanwhile`() {
    var fixture = Self.fixture(seeds: 0)
    #expect(fixture.node.state.unreadyReason == .starting)
    #expect(!fixture.node.state.trustsInitialValue)

    Self.expectReady(&fixture, .first, after: .milliseconds(1_500))
    #expect(fixture.node.state == .ready(.first))
  }

  @Test func `a node without seeds is unready at first even if it may start alone`() {
    let fixture = NodeFixture { $0.startsAlone = true }

    #expect(fixture.node.state.unreadyReason == .starting)
  }

  /// Members that knew the node before its start may still bring the cluster's value. Until then, a joiner must not
  /// become ready with the node's initial value.
  @Test func `a node without seeds is authoritative for its value after 1.5 s, or once it hears a node that is`() {
    var fixture = Self.fixture(seeds: 0)
    Self.expectAck(&fixture, isAuthoritative: false)

    fixture.advance(by: .milliseconds(1_499))
    Self.expectAck(&fixture, isAuthoritative: false)

    fixture.advance(by: .milliseconds(1))
    Self.expectAck(&fixture, isAuthoritative: true)

    var joined = Self.fixture(seeds: 0)
    joined.join([Peer(1)])
    Self.expectAck(&joined, isAuthoritative: true)
  }

  @Test func `a node that is told the value by a peer that it has not listed yet does not call itself the first`()
    throws
  {
    var fixture = Self.fixture(seeds: 0)
    let caller = Peer(1).holding(.laterWrite)
    let ping = try #require(
      fixture.receive(.join, from: caller, nonce: 1, padded: Wire.introductionSize).sent(.ping).first)

    let effects = fixture.receive(.ack, from: caller, nonce: ping.message.nonce)

    #expect(fixture.member(caller) == nil)
    #expect(fixture.node.stamp == .laterWrite)
    #expect(effects.reports.contains(.ready(.synchronised)))
  }

  /// Two newcomers must not make each other ready with the initial value while a node that knows the real one is slow.
  @Test func `a node with seeds is authoritative for its value after 3 s, even if it has met all of them`() {
    var fixture = Self.lookedUp()
    let newcomer = Peer(1).nonAuthoritative
    fixture.join([newcomer])

    fixture.advance(by: .milliseconds(2_999))
    Self.expectAck(&fixture, to: newcomer, isAuthoritative: false)

    fixture.advance(by: .milliseconds(1))
    Self.expectAck(&fixture, to: newcomer, isAuthoritative: true)
  }

  @Test func `a seed and a joiner that start together write on top of the surviving member's stamp`() {
    var harness = Harness()
    harness.start("a")
    harness.run(.seconds(2))
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(2))
    // The stamp is ahead of the clock, so a write that has not seen it would lose.
    let ahead = Stamp(generation: NodeFixture.wall + 60_000_000, value: 5)
    harness.handle("b", .notified(ahead, by: "a client", RequestID(100)))
    harness.run(.seconds(1))
    harness.crash("a")
    harness.run(.seconds(5))

    harness.start("a")
    harness.start("c", seeds: ["a"])
    harness.run(.milliseconds(10))
    harness.set("c", 77)
    let log = harness.run(.seconds(5))

    let results = log.filter { $0.name == "c" }.map(\.effect).results
    #expect(results == [.done(harness["c"].stamp)])
    for name in ["a", "b", "c"] { #expect(harness[name].stamp.value == 77) }
  }

  /// A load balancer's address may lead to this node now, and to the cluster next time.
  @Test(arguments: [Peer(0).address, Peer(77).address])
  func `a node that is its own only seed waits like any other, and is then the first`(address: Address) throws {
    var fixture = Self.fixture(seeds: 1)
    let afterLookUp = fixture.resolveSeed(to: [address])
    let join = try #require(afterLookUp.sent(.join).first)

    fixture.receive(message: join.message, source: Peer(0).address)
    Self.expectReady(&fixture, .first, after: .seconds(3))

    fixture.advance(by: .seconds(10))
    #expect(!fixture.node.health.areSeedsSilent)
  }

  @Test func `a node with seeds is ready at the first stamp from a ready peer, but not from a new one`() throws {
    var fixture = Self.fixture(seeds: 1)
    var peer = Self.seed.nonAuthoritative
    let afterLookUp = fixture.resolveSeed(to: [peer.address])
    let join = try #require(afterLookUp.sent(.join).first)

    let first = fixture.receiveAck(for: join, from: peer)
    #expect(first.readyReports == [])
    #expect(fixture.status.members.count == 2)

    peer.isAuthoritative = true
    peer.stamp = Stamp(generation: 9, value: 9)
    let second = fixture.receive(from: peer)
    #expect(second.readyReports == [.synchronised])
    #expect(fixture.node.stamp == peer.stamp)
  }

  @Test(arguments: [nil, "no such host"])
  func `a node waits for three seconds from the end of the slowest first look-up`(failure: String?) {
    var fixture = Self.fixture(seeds: 2, restored: Self.stored)

    fixture.resolveSeed(to: [Peer(1).address])
    let duringLookUp = fixture.advance(by: .seconds(10))
    #expect(duringLookUp.readyReports == [])

    let addresses = failure == nil ? [Peer(2).address] : []
    _ = fixture.handle(.resolved(seed: 1, addresses, failure: failure))
    fixture.advance(by: .seconds(1))
    // A repeated look-up does not restart the wait.
    fixture.resolveSeed(to: [Peer(1).address])
    Self.expectReady(&fixture, .cutOff, after: .seconds(2))

    let later = fixture.advance(by: .seconds(10))
    #expect(later.readyReports == [])
  }

  @Test(arguments: [false, true]) func `a node waits for 30 s at most`(isLookedUp: Bool) {
    var fixture = Self.fixture(seeds: 1, restored: Self.stored)
    fixture.advance(by: .seconds(29))

    if isLookedUp { fixture.resolveSeed(to: [Peer(1).address]) }

    Self.expectReady(&fixture, .cutOff, after: .seconds(1))
  }

  @Test(arguments: [[], ["seed"]])
  func `a node that holds generation 0 waits until it has met a majority`(seeds: [String]) {
    var fixture = Self.lookedUp {
      $0.size = 5
      $0.seeds = seeds
    }
    #expect(fixture.node.state.unreadyReason == .starting)

    let earlyWrite = fixture.requestSet(7)
    #expect(earlyWrite.results.isEmpty)

    let waited = fixture.advance(by: .seconds(60))
    #expect(waited.results == [.notReady(.withoutMajority(met: 1, needed: 3))])

    fixture.join([Peer(2).nonAuthoritative])
    let laterWrite = fixture.requestSet(7, id: 2)
    #expect(laterWrite.results == [.notReady(.withoutMajority(met: 2, needed: 3))])

    let withMajority = fixture.join([Peer(3).nonAuthoritative])
    #expect(withMajority.readyReports == [.synchronised])

    // Readiness is never taken back.
    fixture.responding = []
    fixture.advance(by: .seconds(30))
    #expect(fixture.node.state == .ready(.cutOff))
  }

  @Test func `in a cluster that is known to be new, a write waits until a majority has met, and no longer`() {
    var fixture = NodeFixture {
      $0.size = 3
      $0.isNewCluster = true
    }
    let early = fixture.requestSet(7) + fixture.advance(by: .seconds(1))
    #expect(early.results.isEmpty)

    let withMajority = fixture.join([Peer(2).nonAuthoritative])

    #expect(withMajority.readyReports == [.synchronised])
    #expect(fixture.node.stamp.value == 7)
  }

  @Test func `a majority does not shorten the wait, and an authoritative member ends it without a majority`() {
    var fixture = Self.lookedUp { $0.size = 3 }

    fixture.join([Peer(2).nonAuthoritative])
    Self.expectReady(&fixture, .synchronised, after: .seconds(3))

    var minority = Self.lookedUp { $0.size = 5 }
    let effects = minority.join([Peer(2)])
    #expect(effects.readyReports == [.synchronised])
    #expect(minority.node.state == .ready(.cutOff), "two of five are ready, but cut off from the majority")
  }

  /// The node may lose the majority again, and readiness is never taken back.
  @Test func `a node without seeds that has met a majority is not ready before its wait is over`() {
    var fixture = NodeFixture { $0.size = 3 }

    let effects = fixture.join([Peer(2).nonAuthoritative])

    #expect(effects.readyReports == [])
    Self.expectReady(&fixture, .synchronised, after: .milliseconds(1_500))
  }

  @Test(arguments: [[], ["seed"]])
  func `a node with a value and a size waits for a majority, for a minute at most`(seeds: [String]) {
    var fixture = Self.lookedUp(restored: Self.stored) {
      $0.size = 3
      $0.seeds = seeds
    }
    fixture.advance(by: .seconds(10))

    let write = fixture.requestSet(8)
    #expect(write.results == [.notReady(.withoutMajority(met: 1, needed: 2))])

    var joined = fixture
    let withMajority = joined.join([Peer(2).nonAuthoritative])
    #expect(withMajority.readyReports == [.synchronised])

    // The copy without a majority waits for the rest of the minute.
    Self.expectReady(&fixture, .cutOff, after: .seconds(50))
  }

  @Test func `a node with a value waits without limit while a seed has another key, unless a majority has ours`() {
    var fixture = Self.lookedUp(restored: Self.stored) { $0.size = 3 }

    for _ in 0..<100 {
      _ = fixture.handle(.datagramDropped(.unencrypted, from: Self.seed.address))
      let effects = fixture.advance(by: .seconds(2))
      #expect(effects.readyReports == [])
    }
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.noKey, Self.seed.address)))

    var joined = fixture
    let withMajority = joined.join([Peer(2).nonAuthoritative])
    #expect(withMajority.readyReports == [.synchronised])

    // The seed has stopped. Its last datagram counts for ten seconds, of which two have passed.
    Self.expectReady(&fixture, .cutOff, after: .seconds(8))
  }

  @Test func `a node needs no majority without a size, with --alone, or in a cluster of one`() {
    var withoutSize = Self.lookedUp(restored: Self.stored)
    Self.expectReady(&withoutSize, .cutOff, after: .seconds(3))

    for stamp in [Self.stored, .initial] {
      var startingAlone = Self.lookedUp(restored: stamp) {
        $0.size = 3
        $0.startsAlone = true
      }
      Self.expectReady(&startingAlone, .cutOff, after: .seconds(3))

      var onlyNode = Self.lookedUp(restored: stamp) { $0.size = 1 }
      Self.expectReady(&onlyNode, .first, after: .seconds(3))
    }
  }

  /// Our writes may not be able to reach the sender of the notify.
  @Test func `a notify is no substitute for a majority`() {
    var notified = Self.lookedUp { $0.size = 3 }
    notified.advance(by: .seconds(5))

    let effects = notified.handle(.notified(Stamp(generation: 1, value: 7), by: "a client", RequestID(1)))

    #expect(effects.readyReports == [])
    #expect(notified.node.state.unreadyReason == .withoutMajority(met: 1, needed: 2))
  }

  @Test func `a ready node publishes each change of its connectivity, but does not report readiness again`() {
    var fixture = NodeFixture()
    fixture.advance(by: .seconds(2))
    var effects = fixture.join([Peer(1)])

    fixture.responding = []
    effects += fixture.advance(by: .seconds(20))

    #expect(effects.states == [.ready(.synchronised), .ready(.cutOff)])
    #expect(effects.readyReports == [])
    #expect(fixture.status.state == .ready(.cutOff))
  }

  /// Otherwise a restarted node would write a generation that the cluster has passed already.
  @Test(arguments: [0, 1])
  func `an early write waits for the first stamp`(seeds: Int) {
    var fixture = Self.fixture(seeds: seeds)
    fixture.advance(by: .milliseconds(100))

    let firstWrite = fixture.requestSet(7)
    #expect(firstWrite.results.isEmpty)

    let secondWrite = fixture.requestSet(8, id: 2)
    #expect(secondWrite.results.isEmpty)

    var peer = Self.seed
    peer.stamp = fixture.stamp(1, in: .seconds(60))
    let effects = fixture.join([peer])
    let ahead = peer.stamp.generation
    let stamps = [Stamp(generation: ahead + 1, value: 7), Stamp(generation: ahead + 2, value: 8)]
    #expect(effects.results == stamps.map { .done($0) })
    #expect(effects.published == [peer.stamp] + stamps)
  }

  @Test func `a write that waits is accepted after 3 s if no seed responds, and later ones never wait`() {
    var fixture = Self.lookedUp(restored: Self.stored)

    let earlyWrite = fixture.requestSet(7)
    #expect(earlyWrite.results.isEmpty)

    let beforeDeadline = fixture.advance(by: .milliseconds(2_999))
    #expect(beforeDeadline.results.isEmpty)

    let atDeadline = fixture.advance(by: .milliseconds(1))
    #expect(atDeadline.results == [.done(fixture.stamp(7, in: .seconds(-3)))])

    let laterWrite = fixture.requestSet(8, id: 2)
    #expect(laterWrite.results == [.done(fixture.stamp(8))])
  }

  @Test func `a write that has waited for 4 s is refused, and never takes effect`() {
    var fixture = Self.fixture(seeds: 1)
    for request: UInt64 in 1...2 {
      fixture.requestSet(7, id: request)
      let beforeDeadline = fixture.advance(by: .milliseconds(3_999))
      #expect(beforeDeadline.results.isEmpty)
      let atDeadline = fixture.advance(by: .milliseconds(1))
      #expect(atDeadline.results == [.notReady(.starting)])
    }

    let afterJoin = fixture.join([Peer(1)])
    #expect(afterJoin.results.isEmpty)
    #expect(fixture.node.stamp == .initial)
  }

  @Test func `writes beyond the waiting limit are told to retry`() {
    var fixture = NodeFixture { $0.maximumWaitingWrites = 2 }
    fixture.requestSet(1)
    fixture.requestSet(2, id: 2)

    let thirdWrite = fixture.requestSet(3, id: 3)
    #expect(thirdWrite.results == [.overloaded])

    let afterWait = fixture.advance(by: .seconds(2))
    #expect(afterWait.results.count == 2)
  }

  @Test func `a notify never waits, and a write that waits goes on top of it`() {
    var fixture = Self.fixture(seeds: 0)
    fixture.requestSet(7)
    let stamp = fixture.stamp(5, in: .seconds(60))

    let afterNotify = fixture.handle(.notified(stamp, by: "a client", RequestID(2)))
    #expect(afterNotify.results == [.done(stamp)])

    let afterWait = fixture.advance(by: .seconds(2))
    #expect(afterWait.results == [.done(Stamp(generation: stamp.generation + 1, value: 7))])
  }

  @Test func `a stamp above the ceiling does not make a node ready`() throws {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    var seed = Peer(1)
    var effects = fixture.resolveSeed(to: [seed.address])
    effects += fixture.advance(by: .milliseconds(10))
    let oneMinute: UInt64 = 60_000_000  // The ceiling rises by one generation each microsecond.
    seed.stamp = Stamp(generation: fixture.node.context.ceiling.forMembers + oneMinute, value: 1)
    let join = try #require(effects.sent(.join, to: seed.address).last)

    fixture.receiveAck(for: join, from: seed)
    #expect(fixture.dropCount(.stamp) == 1)
    #expect(fixture.node.state.unreadyReason == .starting)

    seed.stamp = Stamp(generation: 7, value: 70)
    fixture.receive(from: seed)
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `a node whose disk fails while it waits serves nobody until the wait is over`() {
    var fixture = Self.lookedUp(restored: Self.stored) { $0.hasDisk = true }

    _ = fixture.handle(.storeFailed("x"))
    #expect(fixture.node.state.readiness == .unready)

    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state.readiness == .cutOff)
  }

  @Test(arguments: [[], ["seed"]], [[], [RememberedMember(address: Peer(3).address, lost: nil)]])
  func `a cluster of one waits only if it knows of others`(seeds: [String], lastSeen: [RememberedMember]) {
    var fixture = NodeFixture(lastSeen: lastSeen) {
      $0.size = 1
      $0.seeds = seeds
    }

    fixture.advance(by: .milliseconds(1))

    let knowsNobody = seeds.isEmpty && lastSeen.isEmpty
    let isReady = fixture.node.state.unreadyReason == nil
    #expect(isReady == knowsNobody)
  }
}
