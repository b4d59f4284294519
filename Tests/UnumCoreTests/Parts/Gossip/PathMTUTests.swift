// Datagrams on paths that drop large ones: which may be large, and what a node does if large ones get no response.

import Testing

@testable import UnumCore

struct PathMTUTests {
  private let largeSize = 1184
  private let smallSize = 500
  /// A datagram above these sizes is nearly full.
  private let nearlyLargeSize = 1_100
  private let nearlySmallSize = 450

  /// A node whose list differs from those of all its members, and which has just sent a pull.
  private static func pulling() throws -> (NodeFixture, Sent) {
    var fixture = NodeFixture { $0.pushes = [] }
    let peers = Peer.numbered(1...4)
    fixture.join(peers)
    for peer in peers { fixture.digests[peer.address] = NodeFixture.otherDigest }
    let pull = try fixture.advance(untilSent: .pull, within: .seconds(8))
    return (fixture, pull)
  }

  /// Lets the last pull time out, which takes 200 ms, and returns the next one.
  private static func nextPull(_ fixture: inout NodeFixture) throws -> Sent {
    try fixture.advance(untilSent: .pull, within: .milliseconds(201))
  }

  /// Responds to a pull with a page of newcomers, which then acknowledge the node's pings.
  @discardableResult
  private static func receivePage(_ fixture: inout NodeFixture, for pull: Sent, more: Bool, newcomers: [Peer] = [])
    -> [Effect]
  {
    let records = newcomers.map { $0.record() }
    let effects = fixture.receive(
      .page(more: more), from: Peer(at: pull.to), nonce: pull.message.nonce, digest: NodeFixture.otherDigest,
      rumours: records)
    return fixture.introduce(newcomers, after: effects)
  }

  /// Peer 1 reports this many newcomers, in batches that each fit into a datagram.
  private static func meetNewcomers(_ fixture: inout NodeFixture, count: Int) -> [Effect] {
    let firstNumber = 100
    let batchSize = 20
    var effects: [Effect] = []
    for start in stride(from: firstNumber, to: firstNumber + count, by: batchSize) {
      effects += fixture.meet(Peer.numbered(start..<start + batchSize), reportedBy: Peer(1))
    }
    return effects
  }

  /// A pull carries one digest for each bucket of the member list.
  private static func bucketDigests(in pull: Sent) -> [UInt64]? {
    guard case .pull(_, let digests) = pull.message.body else { return nil }
    return digests
  }

  @Test func `a pull without a response is repeated in 500 bytes, with a quarter of the digests`() throws {
    var (fixture, pull) = try Self.pulling()
    #expect(pull.size == largeSize)

    let digests = try #require(Self.bucketDigests(in: pull))
    #expect(digests.count == 128)

    for _ in 0..<2 {
      pull = try Self.nextPull(&fixture)
      #expect(pull.size == smallSize)
      let foldedDigests = fixture.node.context.members.buckets(foldedTo: digests.count / 4)
      #expect(Self.bucketDigests(in: pull) == foldedDigests)
    }

    // Another peer may be on another path.
    let other = try Self.nextPull(&fixture)
    #expect(other.size == largeSize)
    #expect(other.to != pull.to)
  }

  @Test func `once a small pull gets a response, pulls stay small for a minute and then grow again`() throws {
    var (fixture, _) = try Self.pulling()
    let smallPull = try Self.nextPull(&fixture)

    let next = Self.receivePage(&fixture, for: smallPull, more: true, newcomers: [Peer(50)]).sent(.pull)
    #expect(next.map(\.size) == [smallSize])

    Self.receivePage(&fixture, for: next[0], more: false, newcomers: [Peer(51)])
    let minuteLater = fixture.elapsed + .seconds(60)
    var sizesInFirstMinute: [Int] = []
    var laterSizes: [Int] = []
    var newcomerNumber = 100
    while fixture.elapsed < minuteLater + .seconds(30) {
      guard let pull = fixture.advance(by: .milliseconds(1)).sent(.pull).first else { continue }
      if fixture.elapsed < minuteLater {
        sizesInFirstMinute.append(pull.size)
      } else {
        laterSizes.append(pull.size)
      }
      // Each page has news, so that the pulls do not back off.
      newcomerNumber += 1
      Self.receivePage(&fixture, for: pull, more: false, newcomers: [Peer(newcomerNumber)])
    }

    #expect(sizesInFirstMinute.count > 5)
    #expect(Set(sizesInFirstMinute) == [smallSize])
    #expect(laterSizes.count > 2)
    #expect(Set(laterSizes) == [largeSize])
  }

  @Test func `pulls stay large after a peer has ignored both sizes`() throws {
    var (fixture, pull) = try Self.pulling()
    let silentPeer = pull.to

    while pull.to == silentPeer { pull = try Self.nextPull(&fixture) }
    #expect(pull.size == largeSize)

    let effects = Self.receivePage(&fixture, for: pull, more: true, newcomers: [Peer(50)])
    #expect(effects.sent(.pull).map(\.size) == [largeSize])
  }

  @Test func `probes and acks stay small however much news there is, and gossip is large`() {
    var fixture = NodeFixture { $0.smallCluster = 300 }  // In a small cluster, each newcomer is news.
    fixture.join(Peer.numbered(1...4))
    fixture.advance(by: .seconds(2))
    var effects = Self.meetNewcomers(&fixture, count: 200)
    effects += fixture.receivePing(from: Peer(2), nonce: 9)
    effects += fixture.advance(by: .seconds(2))
    func sizes(_ kind: Message.Kind) -> [Int] { effects.sent(kind).map(\.size) }

    #expect(sizes(.ping).contains { $0 > nearlySmallSize })
    #expect(sizes(.ack).contains { $0 > nearlySmallSize })
    for kind in Message.Kind.allCases where ![.gossip, .pull, .page].contains(kind) {
      #expect(sizes(kind).allSatisfy { $0 <= smallSize }, "\(kind)")
    }
    #expect(sizes(.gossip).contains { $0 > nearlyLargeSize })
    #expect(sizes(.gossip).allSatisfy { $0 <= largeSize })
  }

  @Test func `gossip is small when large pages do not arrive`() throws {
    var (fixture, _) = try Self.pulling()
    let smallPull = try Self.nextPull(&fixture)
    Self.receivePage(&fixture, for: smallPull, more: false)
    var effects = Self.meetNewcomers(&fixture, count: 200)

    // Pushes are off. To draw gossip, give the node a newer stamp, so that it replies to peer 1's older one.
    _ = fixture.handle(.notified(Stamp(generation: 9, value: 9), by: "", RequestID(1)))
    effects += fixture.receive(from: Peer(1), digest: NodeFixture.otherDigest)

    #expect(effects.sent(.gossip).contains { $0.size > nearlySmallSize })
    #expect(effects.sent(.gossip).allSatisfy { $0.size <= smallSize })
  }
}
