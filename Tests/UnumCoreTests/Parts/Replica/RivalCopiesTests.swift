// A member counts as a copy if it holds the client's write, or a write on top of it. A rival, which is a greater stamp
// from a concurrent write, does not count.
//
// A stamp's *lineage* names its last eight ancestors (`Lineage.reach`). A notify may bring a stamp without its lineage.

import Testing

@testable import UnumCore

struct RivalCopiesTests {
  private static let ours = StampWithLineage.initial.next(5, tags: .fixture)
  private static let rival = StampWithLineage.initial.next(9)

  /// A node with one silent peer, and a client that waits until the peer holds its write.
  private static func waiting(hasDisk: Bool = false) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = hasDisk }
    fixture.responding = []
    fixture.write(times: 1)
    _ = fixture.handle(.copiesWanted(ours.stamp, .all, within: .milliseconds(100), RequestID(0)))
    return fixture
  }

  @Test(arguments: [DurabilityState.inMemory, .stored])
  func `a member that holds a greater rival is not a copy, until it takes our later write`(durability: DurabilityState)
  {
    var fixture = Self.waiting()
    // Our second write beats the rival, so the first is not overwritten.
    fixture.write(times: 1)

    var effects = fixture.receiveGossip(Self.rival, durability)
    #expect(effects.receiptOutcomes == [])

    // Without further news, the wait would time out.
    var fork = fixture
    effects = fork.advance(by: .milliseconds(100))
    #expect(effects.receiptOutcomes == [.tooFewCopies])

    effects = fixture.receiveGossip(fixture.currentWrite, durability)
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test(arguments: [0, 1, 8]) func `a client learns at once that a rival took its write's place`(laterWrites: Int) {
    var fixture = Self.waiting()

    let effects = fixture.receiveGossip(Self.rival.followed(by: laterWrites))

    #expect(effects.receiptOutcomes == [.overwritten])
    #expect(effects.receipts.map(\.copies) == [0])
  }

  @Test func `another member's write on top of ours is a copy`() {
    var fixture = Self.waiting()

    let effects = fixture.receiveGossip(Self.ours.followed(by: Int(Lineage.reach)))

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test(arguments: [Self.ours, Self.rival])
  func `a client learns at once if no lineage can tell what became of its write`(base: StampWithLineage) {
    var fixture = Self.waiting()

    let effects = fixture.receiveGossip(base.followed(by: Int(Lineage.reach) + 1))

    #expect(effects.receiptOutcomes == [.unknown])
    #expect(effects.receipts.map(\.copies) == [0])
  }

  @Test(arguments: [(Self.ours, Receipt.Outcome.copied), (Self.rival, .overwritten)], [1, 8])
  func `after a notify without a lineage, the datagram with that stamp decides`(
    fate: (base: StampWithLineage, outcome: Receipt.Outcome), laterWrites: Int
  ) {
    var fixture = Self.waiting()
    let write = fate.base.followed(by: laterWrites)

    var effects = fixture.handle(.notified(write.stamp, by: "other", RequestID(1)))
    #expect(effects.receiptOutcomes == [])

    effects = fixture.advance(by: .milliseconds(50))
    #expect(effects.receiptOutcomes == [])

    // Without further news, the wait would time out.
    var fork = fixture
    effects = fork.advance(by: .milliseconds(50))
    #expect(effects.receiptOutcomes == [.unknown])

    effects = fixture.receiveGossip(write)
    #expect(effects.receiptOutcomes == [fate.outcome])
  }

  /// After the larger number of writes, the node's ancestry has forgotten the awaited write.
  @Test(arguments: [false, true], [3_000, 2 * Ancestry.reach + 1_000])
  func `a node's own later writes neither overwrite a write nor hide its copies`(hasDisk: Bool, laterWrites: Int) {
    var fixture = Self.waiting(hasDisk: hasDisk)
    // The peer stays a thousand writes behind.
    var peersWrite = Self.ours
    var effects: [Effect] = []

    for _ in 0..<laterWrites / 1_000 {
      peersWrite = fixture.node.replica.register.latest
      fixture.write(times: 1_000)
      effects += fixture.advance(by: .milliseconds(1))
    }
    #expect(effects.receiptOutcomes == [])

    // Without further news, the wait would time out.
    var fork = fixture
    effects = fork.advance(by: .milliseconds(100))
    #expect(effects.receiptOutcomes == [.tooFewCopies])

    let copiesOnDisk = hasDisk ? 2 : 0
    effects = fixture.receiveGossip(peersWrite, hasDisk ? .stored : .inMemory)
    #expect(effects.receiptOutcomes == [.copied])
    #expect(effects.receipts.map(\.onDisk) == [copiesOnDisk])
  }

  @Test func `our own disk is not a copy while it holds a greater rival`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.write(times: 1)
    // The disk stores the rival. Then a write on top of ours wins, and still waits for its sync.
    fixture.receiveGossip(Self.rival)
    _ = fixture.handle(.stored)
    fixture.receiveGossip(Self.ours.next(5))

    var effects = fixture.handle(.copiesWanted(Self.ours.stamp, .all, within: .seconds(1), RequestID(0)))
    #expect(effects.receiptOutcomes == [])

    effects = fixture.handle(.stored)
    effects += fixture.advance(by: .milliseconds(100))
    #expect(effects.receiptOutcomes == [.copied])
  }

  /// The gossip of p1 while its disk has `stored` and is syncing `storing`. A real node provides the contents.
  private static func gossip(stored: StampWithLineage, storing: StampWithLineage) throws -> Message {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.receiveGossip(stored)
    _ = fixture.handle(.stored)
    fixture.receiveGossip(storing)
    let acks = fixture.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1).sent(.ack)
    let ack = try #require(acks.first)
    #expect(ack.message.sender.durability == .storing)
    // Turn the node's ack into gossip from p1.
    var message = ack.message
    message.body = .gossip
    message.rumours = []
    message.sender.address = Peer(1).address
    message.sender.incarnation = Peer(1).incarnation
    message.sender.cookie = Peer(1).cookie
    return message
  }

  /// In a stream, a member is always storing, and with many clients its stamp jumps further than a lineage reaches.
  @Test(arguments: [(base: Self.ours, outcomes: [Receipt.Outcome.copied]), (base: Self.rival, outcomes: [])], [1, 20])
  func `the disk of a member that is storing counts if it holds a later write, but not a rival`(
    disk: (base: StampWithLineage, outcomes: [Receipt.Outcome]), jump: Int
  ) throws {
    var fixture = Self.waiting()
    fixture.write(times: 1 + jump)
    // On top of `ours`, this is the node's own second write.
    let stored = disk.base.next(5, tags: disk.base == Self.ours ? .fixture : .peer)
    let message = try Self.gossip(stored: stored, storing: fixture.node.replica.register.latest)

    let effects = fixture.receive(message: message)

    #expect(effects.receiptOutcomes == disk.outcomes)
  }
}

extension StampWithLineage {
  /// The result of `count` more writes on top of this one. They have another value, so none repeats it.
  fileprivate func followed(by count: Int) -> StampWithLineage {
    var write = self
    for _ in 0..<count { write = write.next(stamp.value + 1) }
    return write
  }
}

extension NodeFixture {
  /// Writes the value 5 `count` times. A disk, if there is one, syncs each write.
  fileprivate mutating func write(times count: Int) {
    for _ in 0..<count {
      _ = handle(.setRequested(5, RequestID(1)))
      if node.settings.hasDisk { _ = handle(.stored) }
    }
  }

  /// The peer p1 gossips this write.
  @discardableResult
  fileprivate mutating func receiveGossip(_ write: StampWithLineage, _ durability: DurabilityState = .inMemory)
    -> [Effect]
  {
    var message = Peer(1).holding(write).message(.gossip)
    message.sender.durability = durability
    return receive(message: message)
  }
}
