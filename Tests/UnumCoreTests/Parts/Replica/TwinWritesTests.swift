// Twins are two writes with one stamp. Their tags tell them apart, so that a write on top of one never passes for a
// write on top of the other. But hosts that write one value at one moment must neither warn nor fail their waits.

import Testing

@testable import UnumCore

struct TwinWritesTests {
  /// The first write of a `NodeFixture`: it turns a switch on.
  private static let ours = StampWithLineage.initial.next(1, tags: .fixture)
  private static let greaterTwin = ours.twin(tagDifference: 1)
  private static let lesserTwin = ours.twin(tagDifference: -1)

  /// A node with two silent peers, which has made the write `ours`.
  private func afterWrite(hasDisk: Bool = false) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 2) { $0.hasDisk = hasDisk }
    fixture.responding = []
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    if hasDisk { _ = fixture.handle(.stored) }
    return fixture
  }

  /// Lets a client wait for copies of `ours`, and returns the effects.
  @discardableResult
  private func beginWait(_ fixture: inout NodeFixture, for goal: CopyGoal = .count(2)) -> [Effect] {
    fixture.handle(.copiesWanted(Self.ours.stamp, goal, within: .milliseconds(200), RequestID(2)))
  }

  /// The peer p1 acks the ping among these effects, while it holds this write.
  private func ack(
    _ pinged: [Effect], holding write: StampWithLineage, _ durability: DurabilityState = .inMemory,
    onDisk: StampWithLineage? = nil, to fixture: inout NodeFixture
  ) throws -> [Effect] {
    let ping = try #require(pinged.sent(.ping, to: Peer(1).address).last)
    var message = Peer(1).holding(write).message(.ack, nonce: ping.message.nonce)
    message.sender.durability = durability
    if let onDisk {
      message.sender.stored = Message.StoredStamp(generation: onDisk.generation, hash: Lineage.hash(of: onDisk.tagged))
    }
    return fixture.receive(message: message)
  }

  // MARK: Tags

  @Test func `two processes give one stamp different tags, and none gives the tag of a stamp without a lineage`() {
    let tags = (0..<1000 as Range<UInt64>).map { TagSource(seed: $0).tagged(Self.ours.stamp).tag }

    // Among 1,000 random tags of 16 bits, some eight pairs are equal.
    #expect(Set(tags).count > 980)
    #expect(!tags.contains(0))
  }

  @Test func `no two tags give a stamp the same hash`() {
    let allTags = UInt16.min..<UInt16.max
    let hashes = allTags.map { Lineage.hash(of: TaggedStamp(Self.ours.stamp, tag: $0)) }

    #expect(Set(hashes).count == allTags.count)
    #expect(!hashes.contains(0))
  }

  @Test func `a node tags its writes by its own seed`() {
    var fixture = NodeFixture(seed: 2)
    fixture.advance(by: .seconds(2))

    _ = fixture.handle(.setRequested(1, RequestID(1)))

    #expect(fixture.node.stamp == Self.ours.stamp)
    #expect(fixture.currentWrite.tagged != Self.ours.tagged)
  }

  @Test func `the end of a timer has the tag of the timed write`() throws {
    let timed = StampWithLineage.initial.next(1, timer: .init(duration: .seconds(5), then: 0), tags: .peer)

    let end = try #require(timed.end)

    #expect(end.lineage.tag == timed.lineage.tag)
  }

  // MARK: Merging

  @Test func `a greater twin is adopted, stored and pushed, and clients see no change`() {
    var fixture = afterWrite(hasDisk: true)
    fixture.receive(from: Peer(2).holding(Self.ours))
    fixture.advance(by: .milliseconds(200))

    var effects = fixture.receive(from: Peer(1).holding(Self.greaterTwin))
    effects += fixture.advance(by: .milliseconds(1))

    #expect(fixture.currentWrite == Self.greaterTwin)
    #expect(effects.contains(.store(Self.ours.stamp, Self.greaterTwin.lineage)))
    #expect(effects.sent(.gossip).map(\.to) == [Peer(2).address])
    #expect(effects.published == [])
    #expect(effects.reports == [])
  }

  @Test func `a node does not say that its disk has a twin before the sync has ended`() {
    var fixture = afterWrite(hasDisk: true)
    fixture.receive(from: Peer(1).holding(Self.greaterTwin))

    let acks = fixture.receivePing(from: Peer(2)).sent(.ack)

    #expect(acks.map(\.message.sender.durability) == [.storing])
  }

  @Test func `a restarted node says that its disk has the write that it restored`() {
    var fixture = NodeFixture(restored: Self.ours.stamp, lineage: Self.ours.lineage) { $0.hasDisk = true }
    fixture.join([Peer(1)])

    let acks = fixture.receivePing(from: Peer(1)).sent(.ack)

    #expect(acks.map(\.message.sender.durability) == [.stored])
  }

  @Test func `a member with a lesser twin gets ours in a reply`() {
    var fixture = afterWrite()
    fixture.advance(by: .milliseconds(200))

    let effects = fixture.receive(from: Peer(1).holding(Self.lesserTwin))

    #expect(fixture.currentWrite == Self.ours)
    #expect(effects.sent(.gossip, to: Peer(1).address).map(\.message.tagged) == [Self.ours.tagged])
  }

  @Test func `a twin does not start a timer again`() {
    var fixture = NodeFixture.settled(peers: 1)
    _ = fixture.handle(.writeRequested(.setTimed(1, for: .seconds(2), then: 0), RequestID(1)))
    let twin = fixture.currentWrite.twin(tagDifference: 1)
    fixture.advance(by: .seconds(1))

    fixture.receive(from: Peer(1).holding(twin))
    fixture.advance(by: .milliseconds(1100))

    #expect(fixture.currentWrite == twin.end)
    #expect(fixture.lostWrites == LostWrites())
  }

  @Test func `our write is pushed if it beats a twin that came while it waited for the disk`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    fixture.responding = []
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    fixture.receive(from: Peer(1).holding(Self.lesserTwin))
    fixture.advance(by: .milliseconds(200))

    var effects = fixture.handle(.stored)
    effects += fixture.advance(by: .milliseconds(1))

    #expect(effects.results == [.done(Self.ours.stamp)])
    #expect(effects.published == [])
    #expect(effects.sent.map(\.message.tagged).contains(Self.ours.tagged))
  }

  /// A voter would otherwise say that its disk lacks the stamp, until the next write.
  @Test func `a cluster with voters ignores the tag of a faulty member`() {
    var voter = VoterFixture.seated()
    let held = voter.fixture.currentWrite
    let later = StampWithLineage(Stamp(generation: held.generation + 1, value: 1))

    voter.fixture.receive(from: Peer(1).holding(later.twin(tagDifference: 1)))

    #expect(voter.fixture.currentWrite == later)
  }

  // MARK: Reports

  @Test(arguments: [greaterTwin, lesserTwin])
  func `a write on top of a twin that we never held overwrites ours, and fails its wait`(twin: StampWithLineage) {
    var fixture = afterWrite()
    beginWait(&fixture)

    let effects = fixture.receive(from: Peer(1).holding(twin.next(0)))

    #expect(effects.receiptOutcomes == [.overwritten])
    #expect(fixture.lostWrites == LostWrites(overwritten: 1))
  }

  @Test func `a lagging twin hides a loss from the report, but not from a wait`() {
    var fixture = afterWrite()
    beginWait(&fixture)

    var effects = fixture.receive(from: Peer(1).holding(Self.greaterTwin))
    effects += fixture.receive(from: Peer(2).holding(Self.greaterTwin.next(0)))

    #expect(effects.receiptOutcomes == [.unknown])
    #expect(fixture.lostWrites == LostWrites())
  }

  @Test func `a twin keeps a write that still waits for the disk, even below our next write`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.hasDisk = true }
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    fixture.receive(from: Peer(1).holding(Self.greaterTwin))
    _ = fixture.handle(.setRequested(0, RequestID(2)))

    _ = fixture.handle(.stored)
    _ = fixture.handle(.stored)

    #expect(fixture.node.stamp == Stamp(generation: 2, value: 0))
    #expect(fixture.lostWrites == LostWrites())
  }

  // MARK: Waits

  @Test(arguments: [greaterTwin, lesserTwin.next(0).next(1)])
  func `a member with our value counts once it has answered a ping of the wait`(write: StampWithLineage) throws {
    var fixture = afterWrite()
    let pings = beginWait(&fixture)

    var effects = fixture.receive(from: Peer(1).holding(write))
    #expect(effects.receiptOutcomes == [], "that datagram may be older than our write")

    effects = try ack(pings, holding: write, to: &fixture)
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `the answer to a ping from before the write does not count`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    let probe = fixture.advance(by: .milliseconds(400))
    fixture.skipTime(.microseconds(1))
    _ = fixture.handle(.setRequested(1, RequestID(1)))
    beginWait(&fixture)

    let effects = try ack(probe, holding: Self.greaterTwin, to: &fixture)

    #expect(effects.receiptOutcomes == [])
  }

  @Test func `an answer with our value in a lesser stamp does not count`() throws {
    var fixture = afterWrite()
    _ = fixture.handle(.setRequested(1, RequestID(3)))
    let pings = fixture.handle(.copiesWanted(fixture.node.stamp, .count(2), within: .seconds(1), RequestID(4)))

    let effects = try ack(pings, holding: Self.greaterTwin, to: &fixture)

    #expect(effects.receiptOutcomes == [])
  }

  @Test func `a member that answered with a twin counts only once its disk has that stamp`() throws {
    var fixture = afterWrite(hasDisk: true)
    let pings = beginWait(&fixture)
    var synced = Peer(1).holding(Self.greaterTwin).message(.gossip)
    synced.sender.durability = .stored

    var effects = try ack(pings, holding: Self.greaterTwin, .storing, to: &fixture)
    #expect(effects.receiptOutcomes == [])

    effects = fixture.receive(message: synced)
    #expect(effects.receiptOutcomes == [.copied])
    #expect(effects.receipts.map(\.onDisk) == [2])
  }

  @Test func `a member that answered with our value does not count while its disk has another one`() throws {
    var fixture = afterWrite()
    let pings = beginWait(&fixture)
    let switchedOff = Self.lesserTwin.next(0)

    let effects = try ack(pings, holding: switchedOff.next(1), .storing, onDisk: switchedOff, to: &fixture)

    #expect(effects.receiptOutcomes == [])
  }

  @Test func `in a stream of our value, a member counts once its disk has passed its first answer`() throws {
    var fixture = afterWrite()
    let firstPings = beginWait(&fixture)
    _ = try ack(firstPings, holding: Self.greaterTwin, .storing, to: &fixture)
    let laterPings = fixture.advance(by: .milliseconds(100))
    let second = Self.greaterTwin.next(1)

    let effects = try ack(laterPings, holding: second.next(1), .storing, onDisk: second, to: &fixture)

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `a member that held our write is asked again after a twin has won`() {
    var fixture = afterWrite()
    beginWait(&fixture, for: .all)
    fixture.receive(from: Peer(1).holding(Self.ours))
    fixture.receive(from: Peer(2).holding(Self.greaterTwin))

    fixture.responding = [Peer(1), Peer(2)]
    let effects = fixture.advance(by: .milliseconds(20))

    #expect(effects.receiptOutcomes == [.copied])
  }
}
