// What a node tells its shell about addresses: which hosts it knows, and which seed has answered last.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// The numbers of the peers from 1 to 9 whose hosts the node knows, asked with this port.
  fileprivate func knownHosts(port: UInt16 = 50_000) -> [Int] {
    (1...9).filter { node.knowsHost(of: Peer($0).address.with(port: port)) }
  }
}

struct KnownHostsTests {
  @Test(arguments: [1, 7946, 65_535] as [UInt16])
  func `a node knows the hosts of its seeds, and of its active and stored members, with any port`(port: UInt16) {
    var fixture = NodeFixture(lastSeen: [RememberedMember(address: Peer(8).address, lost: nil)]) {
      $0.seeds = ["first", "second"]
    }
    #expect(fixture.knownHosts(port: port) == [8])

    fixture.resolveSeed(1, to: [Peer(4).address, Peer(2).address])
    fixture.join([Peer(6)])

    #expect(fixture.knownHosts(port: port) == [2, 4, 6, 8])
  }

  /// A member that has left must be able to come back from a restart.
  @Test func `a node knows the host of a member that has left while it lists it, and that of a lost one beyond that`()
    throws
  {
    var fixture = NodeFixture.settled(peers: 3) { $0.tombstoneLifetime = .seconds(60) }

    fixture.silence(Peer(2))
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    try fixture.crashAndAwaitDeath(of: Peer(3), within: .seconds(30))
    #expect(fixture.knownHosts() == [1, 2, 3])

    fixture.advance(by: .seconds(300))
    #expect(fixture.status.members.count == 2)
    #expect(fixture.knownHosts() == [1, 3])
  }

  @Test func `neither a join nor a member's hint makes a host known`() {
    var fixture = NodeFixture.settled(peers: 1)

    fixture.receiveJoin(from: Peer(2))
    fixture.receive(from: Peer(1), rumours: [Peer(3).record()])

    #expect(fixture.knownHosts() == [1])
  }

  @Test(arguments: [Message.Body.ack, .notice(.unreachable)])
  func `the seed that answered a join last is remembered, even if it refused the address`(answer: Message.Body) throws {
    var fixture = NodeFixture { $0.seeds = ["first", "second"] }
    let first = try #require(fixture.resolveSeed(0, to: [Peer(1).address]).sent(.join).first)
    let second = try #require(fixture.resolveSeed(1, to: [Peer(2).address]).sent(.join, to: Peer(2).address).first)
    #expect(fixture.node.lastAnsweringSeed == nil)

    fixture.receiveAck(for: second, from: Peer(2))
    #expect(fixture.node.lastAnsweringSeed == Peer(2).address)

    fixture.receive(answer, from: Peer(1), nonce: first.message.nonce)
    #expect(fixture.node.lastAnsweringSeed == Peer(1).address)
  }

  @Test func `a seed that advertises the node's own address has answered too`() throws {
    var (fixture, join) = try NodeFixture.joining()

    fixture.receive(.notice(.taken), from: Peer(0), source: join.to, nonce: join.message.nonce)

    #expect(fixture.node.lastAnsweringSeed == join.to)
  }

  @Test func `neither a stored member's answer to a join nor a seed's answer to a ping counts`() throws {
    var fixture = NodeFixture(lastSeen: [RememberedMember(address: Peer(2).address, lost: nil)]) { $0.seeds = ["seed"] }
    fixture.resolveSeed(to: [Peer(1).address])
    let join = try fixture.advance(untilSent: .join, to: Peer(2).address, within: .seconds(30))

    fixture.receiveAck(for: join, from: Peer(2))
    fixture.join([Peer(1)])

    #expect(fixture.status.members.count == 3)
    #expect(fixture.node.lastAnsweringSeed == nil)
  }
}
