// Which members get a notify over HTTP, and when.

import Testing

@testable import UnumCore

struct NotifyTickerTests {
  @Test func `every two seconds two members and all extra peers are notified over HTTP`() {
    var fixture = NodeFixture { $0.notifyPeers = ["one", "two"] }
    fixture.join((1...5).map { Peer($0) })
    fixture.pass(.seconds(2))
    _ = fixture.handle(.setRequested(7, RequestID(1)))
    let line = fixture.timeline(.seconds(6)).compactMap { at, effect in
      if case .notify(let target, let stamp, _) = effect { (at: at, target: target, stamp: stamp) } else { nil }
    }
    #expect(line.count == 12)
    #expect(Set(line.map(\.at)).count == 3)
    #expect(line.allSatisfy { $0.stamp == Stamp(generation: 1, value: 7) })
    #expect(line.count { $0.target == .peer(0) } == 3)
    #expect(line.count { $0.target == .peer(1) } == 3)
    for case .member(let address, let http) in line.map(\.target) { #expect(http == address.with(port: 8080)) }
  }

  private static func notifies(_ effects: [Effect]) -> Int {
    effects.count { if case .notify = $0 { true } else { false } }
  }

  @Test func `a stamp above the ceiling for unverified peers is posted, and accepted by those that already hold it`() {
    var fixture = NodeFixture.settled(2)
    var peer = Peer(1)
    peer.stamp = Stamp(generation: fixture.node.context.ceiling.forUnverifiedPeers + 60_000_000, value: 1)
    func answers(to stamp: Stamp) -> [Answer] { fixture.handle(.notified(stamp, by: "it", RequestID(1))).answers }
    #expect(answers(to: peer.stamp) == [.aboveCeiling(fixture.node.context.ceiling.forUnverifiedPeers)])
    #expect(fixture.receive(from: peer).published == [peer.stamp])
    #expect(answers(to: peer.stamp) == [.done(peer.stamp)])
    let greater = Stamp(generation: peer.stamp.generation, value: 2)
    #expect(answers(to: greater) == [.aboveCeiling(fixture.node.context.ceiling.forUnverifiedPeers)])
    #expect(Self.notifies(fixture.pass(.seconds(2))) == 2)
  }

  /// A node whose first peer has died.
  private static func bereaved(peers: Int) -> NodeFixture {
    var fixture = NodeFixture.settled(peers) { $0.tombstoneLifetime = .seconds(60) }
    fixture.answering.removeFirst()
    #expect(fixture.pass(atMost: .seconds(20)) { $0.member(Peer(1))?.status == .dead })
    return fixture
  }

  private static func posts(to peer: Peer, _ effects: [Effect]) -> Int {
    effects.count { if case .notify(.member(peer.address, _), _, _) = $0 { true } else { false } }
  }

  @Test(arguments: [(1, 8), (2, 8), (3, 2)])
  func `a dead member is posted to in every fourth round, or in each if active ones are few`(peers: Int, posts: Int) {
    var fixture = Self.bereaved(peers: peers)
    #expect(Self.posts(to: Peer(1), fixture.pass(.seconds(16))) == posts)
  }

  @Test func `a member that left is not posted to, nor a dead one whose port an active one has`() {
    var fixture = Self.bereaved(peers: 2)
    var restarted = Peer(7)
    restarted.address = Peer(1).address.with(port: 7947)
    fixture.join([restarted])
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    let effects = fixture.pass(.seconds(16))
    #expect([Peer(1), Peer(2), restarted].map { Self.posts(to: $0, effects) } == [0, 0, 8])
  }

  @Test func `a dead member is blocked, and stays listed, while it goes on answering notifies`() {
    var fixture = Self.bereaved(peers: 2)
    let dead = Peer(1).address
    // Whoever asks for a token there may be anybody.
    for _ in 0..<4 { _ = fixture.handle(.notifyDelivered(dead, isTaken: false)) }
    for answers in 1...9 {
      _ = fixture.handle(.notifyDelivered(Peer(2).address))
      _ = fixture.handle(.notifyDelivered(dead))
      fixture.pass(.seconds(20))
      #expect(fixture.node.health.blockedMember?.address == (answers > 1 ? dead : nil))
    }
    fixture.join([Peer(3)])
    #expect(fixture.node.health.blockedMember?.address == dead)
    fixture.pass(.seconds(11))
    #expect(fixture.node.health.blockedMember == nil)
    fixture.pass(.seconds(40))
    #expect(fixture.member(Peer(1)) == nil)
  }

  @Test func `the keys are the cause while a dead member's datagrams arrive with others`() throws {
    var fixture = Self.bereaved(peers: 2)
    let dead = Peer(1).address
    _ = fixture.handle(.dropped(.encrypted, from: dead))
    for _ in 0..<2 { _ = fixture.handle(.notifyDelivered(dead)) }
    #expect(fixture.node.health.blockedMember?.unreadable == IncompatiblePeer(.otherKey, dead))
    fixture.pass(.seconds(31))
    // A stranger's datagram says nothing about the members.
    _ = fixture.handle(.dropped(.encrypted, from: Peer(9).address))
    for _ in 0..<2 { _ = fixture.handle(.notifyDelivered(dead)) }
    let blocked = try #require(fixture.node.health.blockedMember)
    #expect(blocked.unreadable == nil)
  }

  @Test func `a node that leaves posts to nobody`() {
    var fixture = NodeFixture.settled(2) { $0.notifyPeers = ["one"] }
    _ = fixture.handle(.leaveRequested)
    #expect(Self.notifies(fixture.pass(.seconds(5))) == 0)
  }

  @Test func `a blocked member stays so among many that are really dead`() {
    var fixture = NodeFixture.settled(10)
    fixture.answering.removeFirst(7)
    #expect(fixture.pass(atMost: .seconds(120)) { $0.node.activeMembers.count == 4 })
    for _ in 0..<2 { _ = fixture.handle(.notifyDelivered(Peer(1).address)) }
    for _ in 0..<100 {
      if Self.posts(to: Peer(1), fixture.pass(.seconds(2))) > 0 {
        _ = fixture.handle(.notifyDelivered(Peer(1).address))
      }
      #expect(fixture.node.health.blockedMember?.address == Peer(1).address)
    }
    for _ in 0..<5 {
      fixture.pass(.seconds(10))
      _ = fixture.handle(.notifyDelivered(Peer(2).address))
    }
    #expect(fixture.node.health.blockedMember?.address == Peer(2).address)
  }
}
