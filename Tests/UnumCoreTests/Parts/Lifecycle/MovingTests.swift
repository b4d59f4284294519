// A node whose address no longer leads to it: whom it accuses, what others believe, and how it joins again.
//
// To *accuse* a member is to spread the rumour that it is suspect or dead. A node that hears nobody still suspects its
// members, but does not spread that.

import Testing

@testable import UnumCore

struct MovingTests {
  private static let newIdentity = Identity(address: Peer(99).address, name: "c", httpPort: 8081)

  private static func accusations(in datagrams: [Sent]) -> [Record] {
    datagrams.flatMap(\.message.rumours).filter { $0.state == .suspect || $0.state == .dead }
  }

  @Test func `a node that hears nobody accuses nobody`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.advance(by: .milliseconds(10))

    fixture.responding = []
    let effects = fixture.advance(by: .seconds(20))

    #expect(Self.accusations(in: effects.sent) == [])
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
    #expect(Self.accusations(in: effects.sent).allSatisfy { $0.address == Peer(1).address })
  }

  @Test func `a node that was cut off does not spread its accusations when it is reached again`() {
    var fixture = NodeFixture.settled(peers: 3)
    fixture.advance(by: .milliseconds(10))
    fixture.responding = []
    fixture.advance(by: .seconds(20))

    let acks = fixture.receivePing(from: Peer(1)).sent(.ack)

    // The sender learns only of the accusation against itself.
    #expect(Self.accusations(in: acks).map(\.address) == [Peer(1).address])
  }

  @Test func `a node that hears one member accuses the others`() {
    var fixture = NodeFixture.settled(peers: 3)

    fixture.responding = [Peer(1)]
    let effects = fixture.advance(by: .seconds(20))

    let accused = Self.accusations(in: effects.sent).map(\.address)
    #expect(Set(accused) == [Peer(2).address, Peer(3).address])
  }

  @Test func `a dead member that sends from elsewhere returns only by responding at its address`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.responding = [Peer(2)]
    fixture.advance(until: Peer(1), is: .dead, within: .seconds(20))
    let peer = Peer(1).inNextIncarnation

    var effects = fixture.receive(from: peer, source: Self.newIdentity.address, rumours: [peer.record()])
    effects += fixture.receive(
      .ping(target: Peer(0).address), from: peer, source: Self.newIdentity.address, nonce: 1, rumours: [peer.record()],
      padded: Wire.introductionSize)
    effects += fixture.advance(by: .milliseconds(100))
    #expect(effects.changes(of: peer) == [])

    let ping = try #require(effects.sent(.ping, to: peer.address).last)
    let afterAck = fixture.receiveAck(for: ping, from: peer)
    #expect(afterAck.changes(of: peer) == [.alive])
  }

  @Test(arguments: [[], ["a"]]) func `a node that moves is a new member with its old stamp`(seeds: [String]) {
    var harness = Harness()
    harness.start("c", seeds: seeds)
    for name in ["a", "b"] { harness.start(name, seeds: ["c"]) }
    harness.run(.seconds(5))

    harness.link(["c"], ["a", "b"], isCut: true)
    harness.set("c", 7)
    let written = Stamp(generation: NodeFixture.wall + UInt64(harness.time), value: 7)
    harness.run(.milliseconds(100))
    harness.handle("c", .moved(to: Self.newIdentity))
    harness.link(["c"], ["a", "b"], isCut: false)
    let log = harness.run(.seconds(10))

    #expect(harness["c"].identity == Self.newIdentity)
    for name in ["a", "b", "c"] {
      let active = harness.status(on: name).members.filter { $0.status == .alive }.map(\.address)
      #expect(active == [Harness.address("a"), Harness.address("b"), Self.newIdentity.address])
      #expect(harness[name].stamp == written)
      #expect(harness[name].state == .ready(.synchronised))
    }
    // This is the entry for the old address of c.
    #expect(harness.status(of: "c", on: "a") == .replaced)
    let reports = log.map(\.effect).reports
    #expect(!reports.contains { if case .refuted = $0 { true } else { false } }, "nobody had an accusation to refute")
  }

  @Test(arguments: 1...5)
  func `a node that moves to the address of a former member does not suspect itself`(member: Int) {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.responding = []

    _ = fixture.handle(.moved(to: Identity(address: Peer(member).address, name: "self", httpPort: 8080)))
    let effects = fixture.advance(by: .seconds(20))

    #expect(effects.changes(of: Peer(member)).isEmpty)
    #expect(fixture.ownRecord.state == .alive)
  }

  @Test func `a node that moves still states its cluster's size`() {
    var fixture = NodeFixture.settled(peers: 2) { $0.size = 3 }

    _ = fixture.handle(.moved(to: Self.newIdentity))

    #expect(fixture.ownRecord.address == Self.newIdentity.address)
    #expect(fixture.ownRecord.clusterSize == 3)
  }

  @Test func `a node does not move to its own address, to an unusable one, or while it leaves`() {
    var fixture = NodeFixture.settled(peers: 2)

    for address in [Peer(0).address, Address(ipv4: 0, port: 7946)] {
      _ = fixture.handle(.moved(to: Identity(address: address, name: "self", httpPort: 8080)))
    }
    #expect(fixture.status.members.count == 3, "the member list is unchanged")

    _ = fixture.handle(.leaveRequested)
    _ = fixture.handle(.moved(to: Self.newIdentity))
    #expect(fixture.node.identity.address == Peer(0).address)
  }
}
