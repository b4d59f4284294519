// A wait for all and a status include the watches that nodes expect. The cluster has the node and p1.

import Testing

@testable import UnumCore

struct WatchProgressTests {
  private static let held = Stamp(generation: 20, value: 1)

  private var fixture = NodeFixture.settled(peers: 1)

  /// The members that a status finds with a watch behind.
  private var withWatchBehind: [Address] {
    fixture.node.polledStatus(of: fixture.node.stamp, at: fixture.now).withWatchBehind
  }

  private mutating func watchesApply(_ stamps: [Stamp?]) -> [Effect] { fixture.handle(.watchesChanged(stamps)) }

  private mutating func peersWatchApplies(_ stamp: Stamp) {
    fixture.responding[0].watches = WatchProgress(of: [stamp], holding: stamp)
  }

  /// Returns whether a status is published within this time.
  private mutating func finishesStatus(within time: Duration) -> Bool {
    fixture.advance(by: time).contains { if case .publishStatus = $0 { true } else { false } }
  }

  // MARK: The progress

  @Test(
    arguments: [
      (applied: [], covers: true),
      (applied: [held], covers: true),
      (applied: [held, nil], covers: false),
      (applied: [held, Stamp(generation: 19, value: 1)], covers: false),
      (applied: [Stamp(generation: 20, value: 0)], covers: false),
      (applied: [Stamp(generation: 21, value: 1)], covers: false),
    ] as [(applied: [Stamp?], covers: Bool)])
  func `each watch must have the node's stamp, and none above it`(applied: [Stamp?], covers: Bool) {
    #expect(WatchProgress(of: applied, holding: Self.held).covers(Self.held) == covers)
  }

  @Test func `a watch that lags in a stream covers what it has applied`() {
    let progress = WatchProgress(of: [Self.held], holding: Stamp(generation: 30, value: 0))

    #expect(progress.covers(Self.held))
    #expect(!progress.covers(Stamp(generation: 21, value: 1)))
  }

  @Test func `the initial value must be applied too`() {
    #expect(WatchProgress(of: [.initial], holding: .initial).covers(.initial))
    #expect(!WatchProgress(of: [nil], holding: .initial).covers(.initial))
  }

  @Test mutating func `only an ack to a member says how far the watches are`() {
    fixture.requestSet(1)
    _ = watchesApply([fixture.node.stamp])

    #expect(fixture.ack?.watches.nextGeneration == fixture.node.stamp.generation + 1)
    #expect(fixture.receivePing(from: Peer(9)).sent(.ack).map(\.message.watches) == [.unconfirmed])
    #expect(fixture.advance(by: .seconds(2)).sent(.ping).allSatisfy { $0.message.watches == .unconfirmed })
  }

  @Test(arguments: [WatchProgress.complete, .unconfirmed, WatchProgress(nextGeneration: 7)])
  func `an ack's progress survives the wire, behind a count`(progress: WatchProgress) throws {
    var ack = Peer(1).message(.ack)
    ack.nodeCount = NodeCount(active: 2, missing: 0)
    ack.watches = progress

    let bytes = Wire.encode(ack, cluster: NodeFixture.cluster)

    #expect(bytes.count == Wire.size(of: ack))
    #expect(try Wire.decode(bytes, cluster: NodeFixture.cluster) == ack)
  }

  // MARK: Waits

  @Test mutating func `a wait for all ends when our own watch has applied the write`() {
    _ = watchesApply([.initial])
    let early = fixture.requestSet(1, waitFor: .all, within: .seconds(5)) + fixture.advance(by: .seconds(1))

    #expect(early.receipts == [])
    #expect(watchesApply([fixture.node.stamp]).receiptOutcomes == [.copied])
  }

  @Test mutating func `a member is asked until its watch has applied the write`() {
    peersWatchApplies(.initial)
    fixture.node.detector.probe.stop()
    let early = fixture.requestSet(1, waitFor: .all, within: .seconds(5)) + fixture.advance(by: .seconds(1))

    peersWatchApplies(fixture.node.stamp)

    #expect(early.receipts == [])
    #expect(fixture.advance(by: .milliseconds(110)).receiptOutcomes == [.copied])
  }

  @Test mutating func `a member's copy does not count before an ack has told of its watch`() {
    fixture.responding[0].watches = .unconfirmed
    fixture.advance(by: .seconds(2))
    let peer = fixture.responding.removeFirst()
    fixture.requestSet(1, waitFor: .all, within: .seconds(5))

    #expect(fixture.receivePing(from: peer.holding(fixture.node.stamp)).receipts == [])
  }

  @Test mutating func `a wait that times out names the nodes whose watches are behind`() throws {
    _ = watchesApply([nil])
    peersWatchApplies(.initial)

    let effects = fixture.requestSet(1, waitFor: .all, within: .seconds(1)) + fixture.advance(by: .seconds(1))

    let receipt = try #require(effects.receipts.first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 0)
    #expect(receipt.behind == ["self", "p1"])
    #expect(receipt.withWatchBehind == ["self", "p1"])
  }

  @Test mutating func `a wait for a number needs no watch`() {
    _ = watchesApply([nil])
    peersWatchApplies(.initial)

    let effects = fixture.requestSet(1, waitFor: .count(2), within: .seconds(1)) + fixture.advance(by: .seconds(1))

    #expect(effects.receiptOutcomes == [.copied])
  }

  // MARK: The status

  @Test(arguments: [false, true]) mutating func `a status waits for a watch`(isOurs: Bool) {
    if isOurs { _ = watchesApply([.initial]) } else { peersWatchApplies(.initial) }
    fixture.requestSet(1)
    _ = fixture.handle(.statusRequested)
    #expect(!finishesStatus(within: .seconds(1)))

    if isOurs { _ = watchesApply([fixture.node.stamp]) } else { peersWatchApplies(fixture.node.stamp) }

    #expect(finishesStatus(within: .milliseconds(400)))
    #expect(withWatchBehind == [])
  }

  @Test mutating func `a status names the nodes whose watches stay behind`() {
    _ = watchesApply([.initial])
    peersWatchApplies(.initial)
    fixture.requestSet(1)

    _ = fixture.handle(.statusRequested)

    #expect(finishesStatus(within: .seconds(3)))
    #expect(withWatchBehind == [Peer(1).address, Peer(0).address])
  }
}
