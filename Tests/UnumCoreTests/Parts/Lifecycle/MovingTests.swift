// Addresses that stop leading to their node: what it says meanwhile, what others believe, and how it starts over.

import Testing

@testable import UnumCore

struct MovingTests {
  private static let new = Identity(address: Peer(99).address, name: "c", httpPort: 8081)

  private static func accusations(_ effects: [Effect]) -> [Record] {
    effects.sent.flatMap(\.message.rumours).filter { $0.state == .suspect || $0.state == .dead }
  }

  @Test func `a node that hears nobody accuses nobody`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.advance(by: .milliseconds(10))
    fixture.responding = []
    #expect(Self.accusations(fixture.advance(by: .seconds(20))) == [])
  }

  /// A join may come through a seed's address, while the one that we advertise leads nowhere.
  @Test func `a node that hears only joins accuses no other member`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.advance(by: .milliseconds(10))
    fixture.responding = []
    var effects: [Effect] = []
    for _ in 0..<50 {
      effects += fixture.receive(.join, from: Peer(1), nonce: 1, padded: Wire.introductionSize)
      effects += fixture.advance(by: .milliseconds(200))
    }
    #expect(effects.changes(of: Peer(2)).contains(.suspect))
    #expect(Self.accusations(effects).allSatisfy { $0.address == Peer(1).address })
  }

  @Test func `a node that hears again does not spread what it thought while it was deaf`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.advance(by: .milliseconds(10))
    fixture.responding = []
    fixture.advance(by: .seconds(20))
    let ack = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1).filter {
      ![$0].sent(.ack).isEmpty
    }
    #expect(Self.accusations(ack).map(\.address) == [Peer(1).address])
  }

  @Test func `a node that hears one member accuses the others`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.responding = [Peer(1)]
    let accused = Self.accusations(fixture.advance(by: .seconds(20))).map(\.address)
    #expect(Set(accused) == [Peer(2).address, Peer(3).address])
  }

  @Test func `a dead member that sends from elsewhere returns only by responding at its address`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.responding = [Peer(2)]
    #expect(fixture.advance(atMost: .seconds(20)) { $0.member(Peer(1))?.status == .dead })
    var peer = Peer(1)
    peer.incarnation += 1
    var effects = fixture.receive(from: peer, source: Self.new.address, rumours: [peer.record()])
    effects += fixture.receive(
      .ping(target: Peer(0).address), from: peer, source: Self.new.address, nonce: 1, rumours: [peer.record()],
      padded: Wire.introductionSize)
    effects += fixture.advance(by: .milliseconds(100))
    #expect(effects.changes(of: peer) == [])
    let ping = try #require(effects.sent(.ping, to: peer.address).last)
    let afterAck = fixture.receive(.ack, from: peer, nonce: ping.message.nonce, rumours: [peer.record()])
    #expect(afterAck.changes(of: peer) == [.alive])
  }

  @Test(arguments: [[], ["a"]]) func `a node that moves is a new member with its old stamp`(seeds: [String]) {
    var harness = Harness()
    harness.start("c", seeds: seeds)
    for name in ["a", "b"] { harness.start(name, seeds: ["c"]) }
    harness.run(.seconds(5))
    harness.link(["c"], ["a", "b"], isCut: true)
    harness.set("c", 7)
    harness.run(.milliseconds(100))
    harness.handle("c", .moved(to: Self.new))
    harness.link(["c"], ["a", "b"], isCut: false)
    let log = harness.run(.seconds(10))
    #expect(harness["c"].identity == Self.new)
    for name in ["a", "b", "c"] {
      let active = harness.status(on: name).members.filter { $0.status == .alive }.map(\.address)
      #expect(active == [Harness.address("a"), Harness.address("b"), Self.new.address])
      #expect(harness[name].stamp == Stamp(generation: 1, value: 7))
      #expect(harness[name].state == .ready(.synchronised))
    }
    #expect(harness.status(of: "c", on: "a") == .replaced)
    #expect(!log.map(\.effect).reports.contains { if case .refuted = $0 { true } else { false } })
  }

  @Test(arguments: 1...5)
  func `a node that moves to the address of a former member does not suspect itself`(member: Int) {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.responding = []
    _ = fixture.handle(.moved(to: Identity(address: Peer(member).address, name: "self", httpPort: 8080)))
    #expect(fixture.advance(by: .seconds(20)).changes(of: Peer(member)).isEmpty)
    #expect(fixture.ownRecord.state == .alive)
  }

  @Test func `a node does not move to its own address, to an unusable one, or while it leaves`() {
    var fixture = NodeFixture.settled(peers: 2)
    for address in [Peer(0).address, Address(ipv4: 0, port: 7946)] {
      _ = fixture.handle(.moved(to: Identity(address: address, name: "self", httpPort: 8080)))
    }
    #expect(fixture.status.members.count == 3)
    _ = fixture.handle(.leaveRequested)
    _ = fixture.handle(.moved(to: Self.new))
    #expect(fixture.node.identity.address == Peer(0).address)
  }
}
