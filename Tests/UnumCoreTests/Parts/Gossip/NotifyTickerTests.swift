// Which members get a notify over HTTP, and when.
//
// A notify posts our stamp.

import Testing

@testable import UnumCore

struct NotifyTickerTests {
  @Test func `every two seconds two members are notified over HTTP`() {
    var fixture = NodeFixture()
    fixture.join(Peer.numbered(1...5))
    fixture.advance(by: .seconds(2))
    let written = fixture.stamp(7)
    fixture.requestSet(7)

    var notifies: [(at: Int, target: NotifyTarget, stamp: Stamp)] = []
    for (time, effect) in fixture.timeline(.seconds(6)) {
      if case .notify(let target, let stamp, _) = effect { notifies.append((time, target, stamp)) }
    }

    #expect(notifies.count == 6, "three rounds, each to two members")
    #expect(Set(notifies.map(\.at)).count == 3)
    #expect(notifies.allSatisfy { $0.stamp == written })
    for target in notifies.map(\.target) {
      #expect(target == NotifyTarget(target.member, http: target.member.with(port: 8080), asksForAddress: false))
    }
  }

  /// The ceiling is the highest generation that a node accepts. A member's gossip has a higher one than a notify.
  @Test func `a stamp above the ceiling for unverified peers is posted, and accepted by those that already hold it`() {
    var fixture = NodeFixture.settled(peers: 2)
    var peer = Peer(1)
    let oneMinute: UInt64 = 60_000_000  // The ceiling rises by one generation each microsecond.
    peer.stamp = Stamp(generation: fixture.node.context.ceiling.forUnverifiedPeers + oneMinute, value: 1)
    var ceiling: UInt64 { fixture.node.context.ceiling.forUnverifiedPeers }

    func results(ofNotify stamp: Stamp) -> [RequestResult] {
      fixture.handle(.notified(stamp, by: "a client", RequestID(1))).results
    }
    #expect(results(ofNotify: peer.stamp) == [.aboveCeiling(ceiling)])

    let afterGossip = fixture.receive(from: peer)
    #expect(afterGossip.published == [peer.stamp])
    #expect(results(ofNotify: peer.stamp) == [.done(peer.stamp)])
    let greater = Stamp(generation: peer.stamp.generation, value: 2)
    #expect(results(ofNotify: greater) == [.aboveCeiling(ceiling)])

    let effects = fixture.advance(by: .seconds(2))
    #expect(effects.notifyCount == 2)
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

  @Test func `a member that has never sent us an ack gets no notify`() {
    var context = Context.withPeers(1)
    _ = context.members.insert(MemberEntry(record: Peer(2).record(), since: context.time, verification: .indirect))
    var ticker = NotifyTicker(at: context.time)
    var generator = Generator(seed: 1)
    var outbox = Outbox()

    _ = ticker.tick(.initial, Provenance(), context, using: &generator, into: &outbox)

    #expect(outbox.effects.notifiedMembers == [Peer(1).address])
  }

  @Test func `a node that leaves posts to nobody`() {
    var fixture = NodeFixture.settled(peers: 2)

    _ = fixture.handle(.leaveRequested)
    let effects = fixture.advance(by: .seconds(5))

    #expect(effects.notifyCount == 0)
  }
}
