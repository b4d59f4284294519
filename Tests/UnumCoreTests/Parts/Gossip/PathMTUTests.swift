// Datagrams on paths that drop large ones: which may be large, and what a node does if large ones get no response.

import Testing

@testable import UnumCore

struct PathMTUTests {
  /// A node whose list differs from those of all its members, and which has just sent a pull.
  private static func pulling() throws -> (NodeFixture, Sent) {
    var fixture = NodeFixture { $0.pushes = [] }
    let peers = (1...4).map { Peer($0) }
    fixture.join(peers)
    for peer in peers { fixture.digests[peer.address] = 1 }
    var pull: Sent?
    for _ in 0..<8_000 where pull == nil { pull = fixture.advance(by: .milliseconds(1)).sent(.pull).first }
    return (fixture, try #require(pull))
  }

  /// The next pull within so long.
  private static func nextPull(_ fixture: inout NodeFixture, within milliseconds: Int) throws -> Sent {
    var pull: Sent?
    for _ in 0..<milliseconds where pull == nil { pull = fixture.advance(by: .milliseconds(1)).sent(.pull).first }
    return try #require(pull)
  }

  private static func page(_ fixture: inout NodeFixture, for pull: Sent, more: Bool, _ rumours: [Record] = [])
    -> [Effect]
  {
    let peer = fixture.responding.first { $0.address == pull.to } ?? Peer(1)
    let effects = fixture.receive(.page(more: more), from: peer, nonce: pull.message.nonce, digest: 1, rumours: rumours)
    return fixture.introduce(rumours.map { Peer(Int($0.address.low & 0xFFFF)) }, after: effects)
  }

  @Test func `a pull without a response is repeated in 500 bytes, with a quarter of the digests`() throws {
    var (fixture, pull) = try Self.pulling()
    #expect(pull.size == 1184)
    guard case .pull(_, let all) = pull.message.body else { return }
    #expect(all.count == 128)
    for _ in 0..<2 {
      pull = try Self.nextPull(&fixture, within: 201)
      #expect(pull.size == 500)
      guard case .pull(_, let folded) = pull.message.body else { return }
      #expect(folded == fixture.node.context.members.buckets(foldedTo: 32))
    }
    // Another peer may be on another path.
    let other = try Self.nextPull(&fixture, within: 201)
    #expect(other.size == 1184)
    #expect(other.to != pull.to)
  }

  @Test func `once a small pull gets a response, pulls stay small for a minute and then grow again`() throws {
    var (fixture, _) = try Self.pulling()
    let again = try Self.nextPull(&fixture, within: 201)
    let next = Self.page(&fixture, for: again, more: true, [Peer(50).record()]).sent(.pull)
    #expect(next.map(\.size) == [500])
    _ = Self.page(&fixture, for: next[0], more: false, [Peer(51).record()])
    let small = fixture.time
    var sizes: [(at: Int64, size: Int)] = []
    while fixture.time < small + 90_000_000 {
      guard let pull = fixture.advance(by: .milliseconds(1)).sent(.pull).first else { continue }
      sizes.append((fixture.time - small, pull.size))
      let news = Peer(100 + sizes.count).record()
      _ = Self.page(&fixture, for: pull, more: false, [news])
    }
    #expect(sizes.count { $0.at < 60_000_000 } > 5 && sizes.count { $0.at >= 60_000_000 } > 2, "\(sizes)")
    #expect(sizes.allSatisfy { $0.size == ($0.at < 60_000_000 ? 500 : 1184) }, "\(sizes)")
  }

  @Test func `a peer that responds to no pull of either size says nothing about sizes`() throws {
    var (fixture, pull) = try Self.pulling()
    let gone = pull.to
    while pull.to == gone { pull = try Self.nextPull(&fixture, within: 201) }
    #expect(pull.size == 1184)
    #expect(Self.page(&fixture, for: pull, more: true, [Peer(50).record()]).sent(.pull).map(\.size) == [1184])
  }

  @Test func `probes and acks stay small however much news there is, and gossip is large`() {
    var fixture = NodeFixture { $0.smallCluster = 300 }
    fixture.join((1...4).map { Peer($0) })
    fixture.advance(by: .seconds(2))
    var effects: [Effect] = []
    for start in stride(from: 100, to: 300, by: 20) {
      effects += fixture.meet((start..<start + 20).map { Peer($0) }, reportedBy: Peer(1))
    }
    effects += fixture.receive(.ping(target: Peer(0).address), from: Peer(2), nonce: 9)
    effects += fixture.advance(by: .seconds(2))
    let sizes = { (kind: Message.Kind) in effects.sent(kind).map(\.size) }
    #expect(sizes(.ping).contains { $0 > 450 })
    #expect(sizes(.ack).contains { $0 > 450 })
    for kind in Message.Kind.allCases where ![.gossip, .pull, .page].contains(kind) {
      #expect(sizes(kind).allSatisfy { $0 <= 500 }, "\(kind)")
    }
    #expect(sizes(.gossip).contains { $0 > 1_100 })
    #expect(sizes(.gossip).allSatisfy { $0 <= 1_184 })
  }

  @Test func `gossip is small when large pages do not arrive`() throws {
    var (fixture, _) = try Self.pulling()
    let again = try Self.nextPull(&fixture, within: 201)
    _ = Self.page(&fixture, for: again, more: false)
    var effects: [Effect] = []
    for start in stride(from: 100, to: 300, by: 20) {
      effects += fixture.meet((start..<start + 20).map { Peer($0) }, reportedBy: Peer(1))
    }
    // An older stamp gets ours in response.
    _ = fixture.handle(.notified(Stamp(generation: 9, value: 9), by: "", RequestID(1)))
    effects += fixture.receive(from: Peer(1), digest: 1)
    #expect(effects.sent(.gossip).contains { $0.size > 450 })
    #expect(effects.sent(.gossip).allSatisfy { $0.size <= 500 })
  }
}
