import Testing

@testable import UnumCore

struct ReadinessGateTests {
  private static let seed = Peer(1)
  private static let stored = Stamp(generation: 1, value: 7)

  /// A node with so many seeds, none of which has been looked up.
  private static func fixture(seeds: Int) -> NodeFixture { NodeFixture { $0.seeds = (0..<seeds).map { "seed\($0)" } } }

  /// A node whose only seed has just been looked up, and is silent.
  private static func lookedUp(restored: Stamp = .initial, _ change: (inout Settings) -> Void = { _ in }) -> NodeFixture
  {
    var fixture = NodeFixture(restored: restored) {
      $0.seeds = ["seed"]
      change(&$0)
    }
    _ = fixture.handle(.resolved(seed: 0, [seed.address], failure: nil))
    return fixture
  }

  /// A peer that still waits itself.
  private static func newcomer(_ number: Int) -> Peer {
    var peer = Peer(number)
    peer.isAuthoritative = false
    return peer
  }

  private static func expectReady(_ fixture: inout NodeFixture, _ readiness: Connectivity, after milliseconds: Int) {
    #expect(Self.readiness(fixture.advance(by: .milliseconds(milliseconds - 1))) == [])
    #expect(Self.readiness(fixture.advance(by: .milliseconds(1))) == [readiness])
  }

  private static func readiness(_ effects: [Effect]) -> [Connectivity] {
    effects.reports.compactMap { if case .ready(let readiness) = $0 { readiness } else { nil } }
  }

  @Test func `a node without seeds is ready at once`() {
    #expect(Self.fixture(seeds: 0).status.state == .ready(.first))
  }

  /// Others may know it from before its start, and bring the cluster's value; until then a joiner must not start from
  /// (0, 42).
  @Test func `a node without seeds is authoritative for its value after 1.5 s, or once it hears a node that is`() {
    var fixture = Self.fixture(seeds: 0)
    let early = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1).sent(.ack)
    #expect(early.map(\.message.sender.isAuthoritative) == [false])
    fixture.advance(by: .milliseconds(1_499))
    let late = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 2).sent(.ack)
    #expect(late.map(\.message.sender.isAuthoritative) == [false])
    fixture.advance(by: .milliseconds(1))
    let over = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 3).sent(.ack)
    #expect(over.map(\.message.sender.isAuthoritative) == [true])

    var other = Self.fixture(seeds: 0)
    other.join([Peer(1)])
    let told = other.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 4).sent(.ack)
    #expect(told.map(\.message.sender.isAuthoritative) == [true])
  }

  /// Two newcomers must not start each other with (0, 42) while a node that knows the value is slow.
  @Test func `a node with seeds is authoritative for its value after 3 s, even if it has met all of them`() {
    var fixture = Self.lookedUp()
    fixture.join([Self.newcomer(1)])
    let isAuthoritative = [2_999, 1].flatMap { wait in
      fixture.advance(by: .milliseconds(wait))
      return fixture.receive(.ping(target: Peer(0).address), from: Self.newcomer(1), nonce: 1).sent(.ack)
    }
    #expect(isAuthoritative.map(\.message.sender.isAuthoritative) == [false, true])
  }

  @Test func `a seed and a joiner that start together write on top of the surviving member's stamp`() {
    var harness = Harness()
    harness.start("a")
    harness.run(.seconds(2))
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(2))
    for value in 1...5 { harness.set("b", Int64(value)) }
    harness.run(.seconds(1))
    harness.crash("a")
    harness.run(.seconds(5))
    harness.start("a")
    harness.start("c", seeds: ["a"])
    harness.run(.milliseconds(10))
    harness.set("c", 77)
    let log = harness.run(.seconds(5))
    let results = log.filter { $0.name == "c" }.map(\.effect).results
    #expect(results == [.done(Stamp(generation: 6, value: 77))])
    for name in ["a", "b", "c"] { #expect(harness[name].stamp == Stamp(generation: 6, value: 77)) }
  }

  /// A balanced address may lead to this node now, and to the cluster next time.
  @Test(arguments: [Peer(0).address, Peer(77).address])
  func `a node that is its own only seed waits like any other, and is then the first`(address: Address) throws {
    var fixture = Self.fixture(seeds: 1)
    let contact = try #require(fixture.handle(.resolved(seed: 0, [address], failure: nil)).sent(.join).first)
    _ = fixture.handle(.received(Wire.encode(contact.message, cluster: NodeFixture.cluster), from: Peer(0).address))
    Self.expectReady(&fixture, .first, after: 3_000)
    fixture.advance(by: .seconds(10))
    #expect(!fixture.node.health.areSeedsSilent)
  }

  @Test func `a node with seeds is ready at the first stamp from a ready peer, but not from a new one`() throws {
    var fixture = Self.fixture(seeds: 1)
    var peer = Self.seed
    peer.isAuthoritative = false
    let contact = try #require(fixture.handle(.resolved(seed: 0, [peer.address], failure: nil)).sent(.join).first)
    let first = fixture.receive(.ack, from: peer, nonce: contact.message.nonce, rumours: [peer.record()])
    #expect(Self.readiness(first) == [])
    #expect(fixture.status.members.count == 2)
    peer.isAuthoritative = true
    peer.stamp = Stamp(generation: 9, value: 9)
    let second = fixture.receive(from: peer)
    #expect(Self.readiness(second) == [.synchronised])
    #expect(fixture.node.stamp == peer.stamp)
  }

  @Test(arguments: [nil, "no such host"])
  func `a node waits for three seconds from the end of the slowest first look-up`(failure: String?) {
    var fixture = Self.fixture(seeds: 2)
    _ = fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil))
    #expect(Self.readiness(fixture.advance(by: .seconds(10))) == [])
    _ = fixture.handle(.resolved(seed: 1, failure == nil ? [Peer(2).address] : [], failure: failure))
    fixture.advance(by: .seconds(1))
    _ = fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil))
    Self.expectReady(&fixture, .alone, after: 2_000)
    #expect(Self.readiness(fixture.advance(by: .seconds(10))) == [])
  }

  @Test(arguments: [false, true]) func `a node waits for 30 s at most`(isLookedUp: Bool) {
    var fixture = Self.fixture(seeds: 1)
    fixture.advance(by: .seconds(29))
    if isLookedUp { _ = fixture.handle(.resolved(seed: 0, [Peer(1).address], failure: nil)) }
    Self.expectReady(&fixture, .alone, after: 1_000)
  }

  @Test(arguments: [[], ["seed"]])
  func `a node that holds generation 0 waits until it has met a majority`(seeds: [String]) {
    var fixture = Self.lookedUp {
      $0.size = 5
      $0.seeds = seeds
    }
    #expect(fixture.node.state.unreadyReason == .starting)
    #expect(fixture.handle(.setRequested(7, RequestID(1))).results.isEmpty)
    let waited = fixture.advance(by: .seconds(60))
    #expect(waited.results == [.notReady(.withoutMajority(met: 1, needed: 3))])
    fixture.join([Self.newcomer(2)])
    #expect(fixture.handle(.setRequested(7, RequestID(2))).results == [.notReady(.withoutMajority(met: 2, needed: 3))])
    #expect(Self.readiness(fixture.join([Self.newcomer(3)])) == [.synchronised])
    // Readiness is never taken back.
    fixture.responding = []
    fixture.advance(by: .seconds(30))
    #expect(fixture.node.state == .ready(.alone))
  }

  @Test func `a majority does not shorten the wait, and a member that is authoritative needs none`() {
    var fixture = Self.lookedUp { $0.size = 3 }
    fixture.join([Self.newcomer(2)])
    Self.expectReady(&fixture, .synchronised, after: 3_000)
    var told = Self.lookedUp { $0.size = 5 }
    #expect(Self.readiness(told.join([Peer(2)])) == [.synchronised])
    #expect(told.node.state == .ready(.alone))
  }

  /// It may lose the majority again, and readiness is never taken back.
  @Test func `a node without seeds that has met a majority is not ready before its wait is over`() {
    var fixture = NodeFixture { $0.size = 3 }
    #expect(Self.readiness(fixture.join([Self.newcomer(2)])) == [])
    Self.expectReady(&fixture, .synchronised, after: 1_500)
  }

  @Test(arguments: [[], ["seed"]])
  func `a node with a value and a size waits for a majority, for a minute at most`(seeds: [String]) {
    var fixture = Self.lookedUp(restored: Self.stored) {
      $0.size = 3
      $0.seeds = seeds
    }
    fixture.advance(by: .seconds(10))
    #expect(fixture.handle(.setRequested(8, RequestID(1))).results == [.notReady(.withoutMajority(met: 1, needed: 2))])
    var joined = fixture
    #expect(Self.readiness(joined.join([Self.newcomer(2)])) == [.synchronised])
    Self.expectReady(&fixture, .alone, after: 50_000)
  }

  @Test func `it waits without limit while a seed has another key, unless a majority has ours`() {
    var fixture = Self.lookedUp(restored: Self.stored) { $0.size = 3 }
    for _ in 0..<100 {
      _ = fixture.handle(.datagramDropped(.unencrypted, from: Self.seed.address))
      #expect(Self.readiness(fixture.advance(by: .seconds(2))) == [])
    }
    #expect(fixture.node.state.unreadyReason == .blockedByPeer(IncompatiblePeer(.noKey, Self.seed.address)))
    var joined = fixture
    #expect(Self.readiness(joined.join([Self.newcomer(2)])) == [.synchronised])
    // The seed has stopped.
    Self.expectReady(&fixture, .alone, after: 8_000)
  }

  @Test func `a node needs no majority without a size, with --alone, or in a cluster of one`() {
    let stages = [
      Self.lookedUp(restored: Self.stored), Self.lookedUp(restored: Self.stored) { $0.size = 1 },
      Self.lookedUp(restored: Self.stored) {
        $0.size = 3
        $0.startsAlone = true
      },
      Self.lookedUp {
        $0.size = 3
        $0.startsAlone = true
      },
      Self.lookedUp { $0.size = 1 },
    ]
    for var fixture in stages {
      let expected: Connectivity = fixture.node.settings.size == 1 ? .first : .alone
      Self.expectReady(&fixture, expected, after: 3_000)
    }
    var notified = Self.lookedUp { $0.size = 3 }
    notified.advance(by: .seconds(5))
    let effects = notified.handle(.notified(Stamp(generation: 1, value: 7), by: "it", RequestID(1)))
    // A notify is no substitute: whoever posts it may be out of reach for our writes.
    #expect(Self.readiness(effects) == [])
    #expect(notified.node.state.unreadyReason == .withoutMajority(met: 1, needed: 2))
  }

  @Test func `a ready node says what its value is worth at present, and reports only the first time`() {
    var fixture = NodeFixture()
    var effects = fixture.join([Peer(1)])
    fixture.responding = []
    effects += fixture.advance(by: .seconds(20))
    #expect(effects.states == [.ready(.synchronised), .ready(.alone)])
    #expect(Self.readiness(effects) == [])
    #expect(fixture.status.state == .ready(.alone))
  }

  @Test(arguments: [0, 1])
  func
    `an early write waits for the first stamp, or a restarted node would write behind the cluster's back`(
      seeds: Int
    ) throws
  {
    var fixture = Self.fixture(seeds: seeds)
    fixture.advance(by: .milliseconds(100))
    #expect(fixture.handle(.setRequested(7, RequestID(1))).results.isEmpty)
    #expect(fixture.handle(.setRequested(8, RequestID(2))).results.isEmpty)
    var peer = Self.seed
    peer.stamp = Stamp(generation: 1_000, value: 1)
    let effects = fixture.join([peer])
    let stamps = [Stamp(generation: 1_001, value: 7), Stamp(generation: 1_002, value: 8)]
    #expect(effects.results == stamps.map { .done($0) })
    #expect(effects.published == [peer.stamp] + stamps)
  }

  @Test func `a write that waits is accepted after 3 s if no seed responds, and later ones never wait`() {
    var fixture = Self.lookedUp()
    #expect(fixture.handle(.setRequested(7, RequestID(1))).results.isEmpty)
    #expect(fixture.advance(by: .milliseconds(2_999)).results.isEmpty)
    #expect(fixture.advance(by: .milliseconds(1)).results == [.done(Stamp(generation: 1, value: 7))])
    #expect(fixture.handle(.setRequested(8, RequestID(2))).results == [.done(Stamp(generation: 2, value: 8))])
  }

  @Test func `a write that has waited for 4 s is refused, and never takes effect`() {
    var fixture = Self.fixture(seeds: 1)
    for request in 1...2 as ClosedRange<UInt64> {
      _ = fixture.handle(.setRequested(7, RequestID(request)))
      #expect(fixture.advance(by: .milliseconds(3_999)).results.isEmpty)
      #expect(fixture.advance(by: .milliseconds(1)).results == [.notReady(.starting)])
    }
    #expect(fixture.join([Peer(1)]).results.isEmpty)
    #expect(fixture.node.stamp == .initial)
  }

  @Test func `writes beyond the waiting limit are told to retry`() {
    var fixture = NodeFixture { $0.maximumWaitingWrites = 2 }
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    _ = fixture.handle(.setRequested(2, RequestID(2)))
    #expect(fixture.handle(.setRequested(3, RequestID(3))).results == [.overloaded])
    #expect(fixture.advance(by: .seconds(2)).results.count == 2)
  }

  @Test func `a notify never waits, and a write that waits goes on top of it`() {
    var fixture = Self.fixture(seeds: 0)
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    let stamp = Stamp(generation: 5, value: 5)
    #expect(fixture.handle(.notified(stamp, by: "go", RequestID(2))).results == [.done(stamp)])
    #expect(fixture.advance(by: .seconds(2)).results == [.done(Stamp(generation: 6, value: 7))])
  }

  @Test func `a stamp above the ceiling does not make a node ready`() throws {
    var fixture = NodeFixture { $0.seeds = ["seed"] }
    var seed = Peer(1)
    /// The seed responds to our latest join.
    func respond(_ fixture: inout NodeFixture, _ effects: [Effect]) throws {
      let contact = try #require(effects.sent(.join, to: seed.address).last)
      fixture.receive(.ack, from: seed, nonce: contact.message.nonce, rumours: [seed.record()])
    }
    let effects =
      fixture.handle(.resolved(seed: 0, [seed.address], failure: nil)) + fixture.advance(by: .milliseconds(10))
    seed.stamp = Stamp(generation: fixture.node.context.ceiling.forMembers + 60_000_000, value: 1)
    try respond(&fixture, effects)
    #expect(fixture.node.outbox.counters.dropCount(.stamp) == 1)
    #expect(fixture.node.state.unreadyReason == .starting)
    seed.stamp = Stamp(generation: 7, value: 70)
    fixture.receive(from: seed)
    #expect(fixture.node.state == .ready(.synchronised))
  }

  @Test func `a node whose disk fails while it waits serves nobody until the wait is over`() {
    var fixture = Self.lookedUp { $0.hasDisk = true }
    _ = fixture.handle(.storeFailed("x"))
    #expect(fixture.node.state.readiness == .unready)
    fixture.advance(by: .seconds(3))
    #expect(fixture.node.state.readiness == .alone)
  }

  @Test(arguments: [[], ["seed"]], [[], [RememberedMember(address: Peer(3).address, lost: nil)]])
  func `a cluster of one waits only if it knows of others`(seeds: [String], lastSeen: [RememberedMember]) {
    var fixture = NodeFixture(lastSeen: lastSeen) {
      $0.size = 1
      $0.seeds = seeds
    }
    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.lifecycle.gate.isAuthoritative == (seeds.isEmpty && lastSeen.isEmpty))
  }
}
