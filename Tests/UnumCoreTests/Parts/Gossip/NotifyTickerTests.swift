// Which members get a notify over HTTP, and when.

import Testing

@testable import UnumCore

struct NotifyTickerTests {
  @Test func `every two seconds two members and all extra peers are notified over HTTP`() {
    var fixture = NodeFixture { $0.notifyPeers = ["one", "two"] }
    fixture.join((1...5).map { Peer($0) })
    fixture.advance(by: .seconds(2))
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
    var fixture = NodeFixture.settled(peers: 2)
    var peer = Peer(1)
    peer.stamp = Stamp(generation: fixture.node.context.ceiling.forUnverifiedPeers + 60_000_000, value: 1)
    func results(to stamp: Stamp) -> [RequestResult] {
      fixture.handle(.notified(stamp, by: "it", RequestID(1))).results
    }
    #expect(results(to: peer.stamp) == [.aboveCeiling(fixture.node.context.ceiling.forUnverifiedPeers)])
    #expect(fixture.receive(from: peer).published == [peer.stamp])
    #expect(results(to: peer.stamp) == [.done(peer.stamp)])
    let greater = Stamp(generation: peer.stamp.generation, value: 2)
    #expect(results(to: greater) == [.aboveCeiling(fixture.node.context.ceiling.forUnverifiedPeers)])
    #expect(Self.notifies(fixture.advance(by: .seconds(2))) == 2)
  }

  @Test func `each member gets its share of the notifies, whether it is monitored or not`() {
    var fixture = NodeFixture.settled(peers: 7) { $0.monitoredMembers = 3 }
    var posts: [Address: Int] = [:]
    var pairs = Set<Set<Address>>()
    for _ in 0..<700 {
      let members = fixture.advance(by: .seconds(2)).notifiedMembers
      if members.count == 2 { pairs.insert(Set(members)) }
      for member in members {
        posts[member, default: 0] += 1
        _ = fixture.handle(.notifyDelivered(member))
      }
    }
    // The share is 200, with a standard deviation of 12. Keeping a connection open adds about 7.
    #expect(posts.values.allSatisfy { (160...250).contains($0) }, "\(posts.values)")
    #expect(pairs.count == 21, "every pair of the seven members is chosen")
  }

  @Test func `a lone node notifies its extra peers`() {
    var fixture = NodeFixture { $0.notifyPeers = ["one"] }
    #expect(Self.notifies(fixture.advance(by: .seconds(6))) == 3)
  }

  @Test func `a member that has never sent us an ack gets no notify`() {
    var context = Context.withPeers(1)
    _ = context.members.insert(MemberEntry(record: Peer(2).record(), since: context.time, verification: .indirect))
    var ticker = NotifyTicker(at: context.time)
    var generator = Generator(seed: 1)
    var outbox = Outbox()
    _ = ticker.tick(.initial, context, using: &generator, into: &outbox)
    #expect(outbox.effects.notifiedMembers == [Peer(1).address])
  }

  @Test func `a node that leaves posts to nobody`() {
    var fixture = NodeFixture.settled(peers: 2) { $0.notifyPeers = ["one"] }
    _ = fixture.handle(.leaveRequested)
    #expect(Self.notifies(fixture.advance(by: .seconds(5))) == 0)
  }
}
