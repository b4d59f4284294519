// No node invents a value. Without a value, a size and voters, it waits while a seed is silent: one of its own, or one
// that a member reports. A seed is *silent* if it does not resolve, or has an address that leads to no active member.

import Testing

@testable import UnumCore

struct SilentSeedTests {
  private static let ownSeedIsSilent = UnreadyReason.silentSeed(.own("seed"))
  /// A node that waits too, and so ends nobody's wait.
  private static let newcomer = Peer(1).nonAuthoritative

  private static func reporting(_ peer: Peer) -> Peer {
    var peer = peer.nonAuthoritative
    peer.hasSilentSeed = true
    return peer
  }

  /// A node whose seed has been silent for ten seconds.
  private static func waiting() throws -> NodeFixture {
    var fixture = try NodeFixture.joining().fixture
    fixture.advance(by: .seconds(10))
    return fixture
  }

  private static func expectReadyInThreeSeconds(
    _ fixture: inout NodeFixture, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    fixture.advance(by: .milliseconds(2_999))
    #expect(fixture.node.state.unreadyReason == .starting, sourceLocation: sourceLocation)
    fixture.advance(by: .milliseconds(1))
    #expect(fixture.node.state.unreadyReason == nil, sourceLocation: sourceLocation)
  }

  @Test func `a node is starting for three seconds, and then names its silent seed for as long as it takes`() throws {
    var fixture = try NodeFixture.joining().fixture
    let refusal = RequestResult.notReady(Self.ownSeedIsSilent)

    let early = fixture.requestSet(1) + fixture.advance(by: .milliseconds(2_999))
    #expect(early.results == [])
    #expect(fixture.node.state.unreadyReason == .starting)
    #expect(fixture.advance(by: .milliseconds(1)).results == [refusal])

    fixture.advance(by: .seconds(600))
    #expect(fixture.requestSet(1, id: 2).results == [refusal])
    #expect(!fixture.node.state.trustsInitialValue)
    #expect(fixture.ack?.sender.isAuthoritative == false)
    #expect(fixture.ack?.sender.hasSilentSeed == true)
  }

  @Test func `a node begins three seconds after its seed has become a member`() throws {
    var fixture = try Self.waiting()

    fixture.join([Self.newcomer])

    #expect(fixture.ack?.sender.hasSilentSeed == false)
    Self.expectReadyInThreeSeconds(&fixture)
  }

  @Test func `a seed that falls silent again within those seconds keeps the node waiting`() throws {
    var fixture = try Self.waiting()
    fixture.join([Self.newcomer])
    fixture.advance(by: .seconds(1))

    fixture.silence(Self.newcomer)
    fixture.receive(from: Self.newcomer, rumours: [Self.newcomer.record(.left)])
    fixture.advance(by: .seconds(10))

    #expect(fixture.node.state.unreadyReason == Self.ownSeedIsSilent)
  }

  @Test func `each address of each seed must lead to a member`() {
    var fixture = NodeFixture { $0.seeds = ["first", "second"] }
    fixture.resolveSeed(0, to: [Peer(1).address])
    fixture.resolveSeed(1, to: [Peer(2).address, Peer(3).address])

    fixture.join(Peer.numbered(1...2).map(\.nonAuthoritative))
    fixture.advance(by: .seconds(10))
    #expect(fixture.node.state.unreadyReason == .silentSeed(.own("second")))

    fixture.join([Peer(3).nonAuthoritative])
    Self.expectReadyInThreeSeconds(&fixture)
  }

  @Test func `a seed behind a load balancer answers through any member`() throws {
    var (fixture, join) = try NodeFixture.joining()
    let member = Peer(2).nonAuthoritative
    fixture.join([member])

    fixture.receiveAck(for: join, from: member, source: join.to)

    Self.expectReadyInThreeSeconds(&fixture)
  }

  @Test(arguments: [false, true]) func `a name that does not resolve is silent`(doesLookUpEnd: Bool) {
    var fixture = NodeFixture { $0.seeds = ["seed"] }

    if doesLookUpEnd { _ = fixture.handle(.resolved(seed: 0, [], failure: "no such host")) }
    fixture.advance(by: .seconds(60))

    #expect(fixture.node.state.unreadyReason == Self.ownSeedIsSilent)
  }

  @Test(arguments: [
    (own: Peer(0).address, seed: Address(ipv4: 0x7F00_0101, port: 7946), isSilent: false),
    (own: Peer(0).address, seed: Address(high: 0, low: 1, port: 7946), isSilent: false),
    (own: Peer(0).address, seed: Address(ipv4: 0x7F00_0101, port: 7947), isSilent: true),
    // Nodes on loopback may share a port.
    (own: Address(ipv4: 0x7F00_0001, port: 7946), seed: Address(ipv4: 0x7F00_0002, port: 7946), isSilent: true),
  ])
  func `a loopback address with the node's own port is the node itself`(own: Address, seed: Address, isSilent: Bool) {
    var fixture = NodeFixture(address: own) { $0.seeds = ["seed"] }

    fixture.resolveSeed(to: [seed])
    fixture.advance(by: .seconds(3))

    #expect(fixture.node.state.unreadyReason == (isSilent ? Self.ownSeedIsSilent : nil))
  }

  // MARK: A member's seeds

  /// If the node passed the report on, the two would wait for each other for ever.
  @Test func `a node waits while a member reports a silent seed, and does not pass that on`() throws {
    var fixture = try NodeFixture.joining().fixture

    fixture.join([Self.reporting(Peer(1))])
    fixture.advance(by: .seconds(60))
    #expect(fixture.node.state.unreadyReason == .silentSeed(.ofMember("p1")))
    let ack = fixture.receivePing(from: Self.reporting(Peer(1))).sent(.ack)
    #expect(ack.map(\.message.sender.hasSilentSeed) == [false])

    fixture.responding = [Self.newcomer]
    fixture.advance(by: NodeFixture.roundTrip)
    fixture.receive(from: Self.newcomer)
    Self.expectReadyInThreeSeconds(&fixture)
  }

  @Test func `the report of a member that has left does not count`() throws {
    var fixture = try NodeFixture.joining().fixture
    let member = Self.reporting(Peer(2))
    fixture.join([Self.newcomer, member])
    fixture.advance(by: .seconds(10))

    fixture.silence(member)
    fixture.receive(from: member, rumours: [member.record(.left)])

    Self.expectReadyInThreeSeconds(&fixture)
  }

  @Test func `a node without seeds does not wait for a member's`() {
    var fixture = NodeFixture()

    fixture.join([Self.reporting(Peer(1))])
    fixture.advance(by: .milliseconds(1_500))

    #expect(fixture.node.state.unreadyReason == nil)
  }

  @Test func `a chain of new nodes waits for the seed at its end, and takes that seed's value`() {
    var harness = Harness()
    harness.start("a")
    harness.run(.seconds(2))
    harness.set("a", 1)
    harness.link(["a"], ["b", "c"], isCut: true)
    harness.start("b", seeds: ["a"])
    harness.start("c", seeds: ["b"])

    harness.run(.seconds(30))
    #expect(harness["b"].state.unreadyReason == .silentSeed(.own("a")))
    #expect(harness["c"].state.unreadyReason == .silentSeed(.ofMember("b")))

    harness.link(["a"], ["b", "c"], isCut: false)
    harness.run(.seconds(5))
    #expect(harness["c"].state == .ready(.synchronised))
    #expect(harness["c"].stamp.value == 1)
  }

  // MARK: Ways out

  @Test func `a forced write ends the wait at once`() throws {
    var fixture = try Self.waiting()

    let effects = fixture.request(Write(.set(1), isForced: true))

    #expect(effects.results == [.done(fixture.stamp(1))])
    #expect(effects.states == [.ready(.cutOff)])
    #expect(fixture.ack?.sender.hasSilentSeed == false)
  }

  @Test func `a forced write that would return to the old value is refused`() throws {
    var fixture = try Self.waiting()

    let effects = fixture.request(Write(.setTimed(1, for: .seconds(10), then: nil), isForced: true))

    #expect(effects.results == [.notReady(Self.ownSeedIsSilent)])
  }

  @Test func `a ready member ends the wait at once, even with the initial value`() throws {
    var fixture = try Self.waiting()

    fixture.join([Peer(2)])

    #expect(fixture.node.state == .ready(.synchronised))
  }

  /// The node that has brought the write may be asking for a later one.
  @Test(arguments: [false, true]) func `a node that comes to hold a write stops waiting for its seed`(byNotify: Bool)
    throws
  {
    var fixture = try Self.waiting()

    _ = byNotify ? fixture.receiveNotify(.laterWrite) : fixture.join([Peer(2).holding(.laterWrite).nonAuthoritative])

    #expect(!fixture.node.state.withholdsValue)
    Self.expectReadyInThreeSeconds(&fixture)
  }

  @Test func `a node with a value, a size, voters or --alone does not wait for a silent seed`() throws {
    let fixtures = try [
      NodeFixture.joining(restored: .earlierWrite), NodeFixture.joining { $0.size = 1 },
      NodeFixture.joining { $0.voters = VoterSet(["a", "b", "c"]) }, NodeFixture.joining { $0.startsAlone = true },
    ]

    for var fixture in fixtures.map(\.fixture) {
      #expect(fixture.ack?.sender.hasSilentSeed == (fixture.node.settings.size != nil))
      Self.expectReadyInThreeSeconds(&fixture)
    }
  }
}
