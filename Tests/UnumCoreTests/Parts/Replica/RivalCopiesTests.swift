// A copy is a client's write, or one written on top of it. A greater stamp alone is none.

import Testing

@testable import UnumCore

struct RivalCopiesTests {
  private static let ours = StampWithLineage.initial.next(5)
  private static let rival = StampWithLineage.initial.next(9)

  /// A node with one silent peer, and a client that waits until the peer holds its write.
  private static func waiting(hasDisk: Bool = false) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = hasDisk }
    fixture.responding = []
    fixture.write(1)
    _ = fixture.handle(.copiesWanted(ours.stamp, .all, within: .milliseconds(100), RequestID(0)))
    return fixture
  }

  @Test(arguments: [DurabilityState.inMemory, .stored])
  func `a member that holds a greater rival is no copy, until it takes our later write`(durability: DurabilityState) {
    var fixture = Self.waiting()
    fixture.write(1)
    #expect(fixture.hear(Self.rival, durability).outcomes == [])
    var late = fixture
    #expect(late.advance(by: .milliseconds(100)).outcomes == [.tooFewCopies])
    #expect(fixture.hear(Self.ours.next(5), durability).outcomes == [.copied])
  }

  @Test(arguments: [0, 1, 8]) func `a client learns at once that a rival took its write's place`(later: Int) {
    var fixture = Self.waiting()
    let effects = fixture.hear(Self.rival.followed(by: later))
    #expect(effects.outcomes == [.overwritten])
    #expect(effects.receipts.map(\.copies) == [0])
  }

  @Test func `another member's write on top of ours is a copy`() {
    var fixture = Self.waiting()
    #expect(fixture.hear(Self.ours.followed(by: 8)).outcomes == [.copied])
  }

  @Test(arguments: [Self.ours, Self.rival])
  func `a client learns at once if no lineage can tell what became of its write`(base: StampWithLineage) {
    var fixture = Self.waiting()
    let effects = fixture.hear(base.followed(by: 9))
    #expect(effects.outcomes == [.unknown])
    #expect(effects.receipts.map(\.copies) == [0])
  }

  @Test(arguments: [(Self.ours, Receipt.Outcome.copied), (Self.rival, .overwritten)], [1, 8])
  func `after a notify without a lineage, the datagram with that stamp decides`(
    fate: (base: StampWithLineage, outcome: Receipt.Outcome), later: Int
  ) {
    var fixture = Self.waiting()
    let write = fate.base.followed(by: later)
    #expect(fixture.handle(.notified(write.stamp, by: "it", RequestID(1))).outcomes == [])
    #expect(fixture.advance(by: .milliseconds(50)).outcomes == [])
    var late = fixture
    #expect(late.advance(by: .milliseconds(50)).outcomes == [.unknown])
    #expect(fixture.hear(write).outcomes == [fate.outcome])
  }

  @Test(arguments: [false, true], [3_000, 2 * Ancestry.reach + 1_000])
  func `a node's own later writes neither overwrite a write nor hide its copies`(hasDisk: Bool, later: Int) {
    var fixture = Self.waiting(hasDisk: hasDisk)
    var shown = Self.ours
    for _ in 0..<later / 1_000 {
      shown = fixture.node.replica.register.latest
      fixture.write(1_000)
      #expect(fixture.advance(by: .milliseconds(1)).outcomes == [])
    }
    var late = fixture
    #expect(late.advance(by: .milliseconds(100)).outcomes == [.tooFewCopies])
    let effects = fixture.hear(shown, hasDisk ? .stored : .inMemory)
    #expect(effects.outcomes == [.copied])
    #expect(effects.receipts.map(\.onDisk) == [hasDisk ? 2 : 0])
  }

  @Test func `our own disk is no copy while it holds a greater rival`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.write(1)
    fixture.hear(Self.rival)
    _ = fixture.handle(.stored)
    fixture.hear(Self.ours.next(5))
    #expect(fixture.handle(.copiesWanted(Self.ours.stamp, .all, within: .seconds(1), RequestID(0))).outcomes == [])
    #expect((fixture.handle(.stored) + fixture.advance(by: .milliseconds(100))).outcomes == [.copied])
  }

  /// What a node with a disk says while it stores the second write, when the disk has the first.
  private static func says(stored: StampWithLineage, storing: StampWithLineage) throws -> Message {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.hear(stored)
    _ = fixture.handle(.stored)
    fixture.hear(storing)
    let ack = try #require(fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1).sent(.ack).first)
    #expect(ack.message.sender.durability == .storing)
    return ack.message
  }

  /// In a stream, a member is always storing, and with many clients its stamp jumps further than a lineage reaches.
  @Test(arguments: [Self.ours, Self.rival], [1, 20])
  func `the disk of a member that is storing counts if it holds a later write, but not a rival`(
    base: StampWithLineage, jump: Int
  )
    throws
  {
    var fixture = Self.waiting()
    fixture.write(1 + jump)
    var message = try Self.says(stored: base.followed(by: 1), storing: fixture.node.replica.register.latest)
    let peer = Peer(1).message(.gossip)
    (message.body, message.rumours) = (.gossip, [])
    (message.sender.address, message.sender.incarnation) = (peer.sender.address, peer.sender.incarnation)
    message.sender.cookie = peer.sender.cookie
    let effects = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: Peer(1).address))
    #expect(effects.outcomes == (base == Self.ours ? [.copied] : []))
  }
}

extension StampWithLineage {
  /// So many more writes on top of this one, of the same value.
  fileprivate func followed(by count: Int) -> StampWithLineage {
    (0..<count).reduce(self) { write, _ in write.next(stamp.value) }
  }
}

extension [Effect] {
  fileprivate var receipts: [Receipt] {
    results.compactMap { if case .copied(let receipt) = $0 { receipt } else { nil } }
  }
  fileprivate var outcomes: [Receipt.Outcome] { receipts.map(\.outcome) }
}

extension NodeFixture {
  /// Clients write 5 so many times, and the disk, if there is one, stores that.
  fileprivate mutating func write(_ count: Int) {
    for _ in 0..<count {
      _ = handle(.setRequested(5, RequestID(1)))
      if node.settings.hasDisk { _ = handle(.stored) }
    }
  }

  /// The first peer shows that it holds this write.
  @discardableResult
  fileprivate mutating func hear(_ write: StampWithLineage, _ durability: DurabilityState = .inMemory) -> [Effect] {
    var peer = Peer(1)
    (peer.stamp, peer.lineage) = (write.stamp, write.lineage)
    var message = peer.message(.gossip)
    message.sender.durability = durability
    return handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
  }
}
