// A forced write takes the clock as its generation, replaces earlier plain writes, and is never lost in silence.

import Testing

@testable import UnumCore

struct ForcedWritesTests {
  private func clock(_ fixture: NodeFixture) -> UInt64 { fixture.node.context.clockMilliseconds }

  private func force(_ change: Write.Change = .set(1), in fixture: inout NodeFixture) -> [Effect] {
    fixture.handle(.writeRequested(change, RequestID(99), isForced: true))
  }

  private func write(_ count: Int, in fixture: inout NodeFixture) {
    for number in 0..<count { _ = fixture.handle(.setRequested(5, RequestID(UInt64(number)))) }
  }

  private func outcomes(_ fixture: NodeFixture) -> [UInt64] {
    [fixture.status.replacedWrites, fixture.status.overwrittenWrites, fixture.status.unknownWrites]
  }

  private func receiptOutcomes(_ effects: [Effect]) -> [Receipt.Outcome] {
    effects.results.compactMap { if case .copied(let receipt) = $0 { receipt.outcome } else { nil } }
  }

  private func notify(_ write: StampWithLineage, in fixture: inout NodeFixture) {
    _ = fixture.handle(.notified(write.stamp, write.lineage, by: "other", RequestID(50)))
  }

  private func show(_ write: StampWithLineage, by number: Int, in fixture: inout NodeFixture) -> [Effect] {
    var peer = Peer(number)
    (peer.stamp, peer.lineage, peer.timeLeft) = (write.stamp, write.lineage, write.stamp.timer?.duration)
    return fixture.receive(from: peer)
  }

  /// A node with silent peers, and its write of 1, whose client waits for all of them.
  private func waiting(peers: Int, isForced: Bool = true) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: peers)
    fixture.responding = []
    _ = fixture.handle(.writeRequested(.set(1), RequestID(1), isForced: isForced))
    _ = fixture.handle(.copiesWanted(fixture.node.stamp, .all, within: .seconds(1), RequestID(2), isForced: isForced))
    return fixture
  }

  @Test func `it takes the clock, and replaces this node's own writes without a warning`() {
    var fixture = NodeFixture.settled(peers: 1)
    write(20, in: &fixture)
    let effects = force(in: &fixture)
    #expect(effects.results == [.done(Stamp(generation: clock(fixture), value: 1))])
    #expect(effects.reports == [.writesReplaced(through: Stamp(generation: 20, value: 5))])
    #expect(outcomes(fixture) == [20, 0, 0])
    #expect(force(.set(0), in: &fixture).results == [.done(Stamp(generation: clock(fixture) + 1, value: 0))])
  }

  @Test(arguments: [(0, [20, 0, 0]), (6, [20, 0, 0]), (7, [0, 0, 20])] as [(Int, [UInt64])])
  func `another side's writes count as replaced while the lineage shows the force`(onTop: Int, counts: [UInt64]) {
    var fixture = NodeFixture.settled(peers: 1)
    write(20, in: &fixture)
    var other = StampWithLineage.initial.forcing(Stamp(generation: clock(fixture), value: 1))
    for _ in 0..<onTop { other = other.next(2) }
    _ = fixture.handle(.notified(other.stamp, other.lineage, by: "other", RequestID(50)))
    #expect(outcomes(fixture) == counts)
  }

  @Test func `a write that came after the forced one, and lost to it, is still reported`() {
    var fixture = NodeFixture.settled(peers: 1)
    write(3, in: &fixture)
    let forced = Stamp(generation: clock(fixture), value: 1)
    fixture.advance(by: .milliseconds(5))
    write(2, in: &fixture)
    notify(StampWithLineage.initial.forcing(forced), in: &fixture)
    #expect(outcomes(fixture) == [3, 2, 0])
  }

  @Test(arguments: [(1000, [3, 0, 0]), (1001, [1, 2, 0])] as [(UInt64, [UInt64])])
  func `a forced write from our future replaces only its ancestors`(lead: UInt64, counts: [UInt64]) {
    var fixture = NodeFixture.settled(peers: 1)
    write(3, in: &fixture)
    notify(StampWithLineage.initial.next(5).forcing(Stamp(generation: clock(fixture) + lead, value: 1)), in: &fixture)
    #expect(outcomes(fixture) == counts)
  }

  /// Each story lists the stamps that a member shows after our forced write of 1, separated by commas. A stamp is built
  /// on `ours` or on the initial `base`, by forced writes (`f2`), timed forced writes (`t1`) and plain writes (`p2`).
  /// Timers end with 1.
  @Test(
    arguments: [
      ("ours f1", .copied), ("ours f2", .copied), ("ours p2 p3 f4 p5", .copied), ("ours f2 f2 f2", .copied),
      ("base f1", .copied), ("base f2 f3 f1", .copied), ("base f1 p2", .copied), ("base f1 f2", .copied),
      ("base f2 p1", .copied), ("ours f2, base f2", .copied), ("base f1, ours f2", .copied), ("ours t1", .copied),
      ("ours f2, ours f3, ours f4, ours f5, ours f6, base f6", .copied),
      ("base f2", .overwritten), ("base t1", .overwritten), ("base f2 p3 p3 p3", .overwritten),
      ("base f1, base f2", .overwritten), ("ours p2, base f2", .overwritten),
      ("base f2 p3 p3 p3 p3", .unknown), ("base f2 f3", .unknown), ("ours f2 f3", .unknown),
      ("base t2 t3", .unknown), ("base t2 p3", .unknown), ("base f2 p1 p3", .unknown),
    ] as [(String, Receipt.Outcome)])
  func `its wait and the report agree on whether it is kept`(story: String, outcome: Receipt.Outcome) {
    var fixture = waiting(peers: 2)
    let ours = fixture.node.replica.register.current
    var (generation, last, effects) = (ours.generation, ours, [Effect]())
    for words in story.split(separator: ",").map({ $0.split(separator: " ") }) {
      last = words[0] == "ours" ? ours : .initial
      for word in words.dropFirst() {
        generation += 20
        let timer = word.first == "t" ? Stamp.Timer(duration: .seconds(9), then: 1) : nil
        let stamp = Stamp(generation: generation, value: Int64(word.dropFirst())!, timer: timer)
        last = word.first == "p" ? last.next(stamp.value) : last.forcing(stamp)
      }
      effects += show(last, by: 1, in: &fixture)
    }
    #expect(!receiptOutcomes(effects).contains(.copied))
    #expect(receiptOutcomes(effects + show(last, by: 2, in: &fixture)) == [outcome])
    #expect(outcomes(fixture) == [0, outcome == .overwritten ? 1 : 0, outcome == .unknown ? 1 : 0])
  }

  @Test func `a member counts only if its own stamp keeps the write`() {
    var fixture = waiting(peers: 2)
    let ours = fixture.node.replica.register.current
    let rival = StampWithLineage.initial.forcing(Stamp(generation: ours.generation + 1, value: 2))
    #expect(
      receiptOutcomes(show(rival.forcing(Stamp(generation: ours.generation + 2, value: 1)), by: 1, in: &fixture)) == [])
    var other = fixture
    #expect(receiptOutcomes(show(rival, by: 2, in: &fixture)) == [])
    #expect(receiptOutcomes(show(ours, by: 2, in: &other)) == [.copied])
  }

  @Test func `a rival is no copy because a later write on top of ours has its value`() {
    var fixture = waiting(peers: 2)
    let ours = fixture.node.replica.register.current
    let rival = StampWithLineage.initial.forcing(Stamp(generation: ours.generation + 1, value: 2))
    let later = ours.forcing(Stamp(generation: ours.generation + 2, value: 2))
    #expect(receiptOutcomes(show(later, by: 1, in: &fixture)) == [])
    #expect(receiptOutcomes(show(rival, by: 2, in: &fixture)) == [])
    #expect(receiptOutcomes(show(later, by: 2, in: &fixture)) == [.copied])
  }

  @Test(arguments: [1, 2] as [Int64]) func `a wait outlasts a notify without a lineage`(value: Int64) {
    var fixture = waiting(peers: 1)
    let ours = fixture.node.replica.register.current
    let next = ours.forcing(Stamp(generation: ours.generation + 50, value: value))
    notify(StampWithLineage(next.stamp), in: &fixture)
    #expect(receiptOutcomes(fixture.advance(by: .milliseconds(30))) == [])
    #expect(outcomes(fixture) == [0, 0, value == 1 ? 0 : 1])
    #expect(receiptOutcomes(show(next, by: 1, in: &fixture)) == [.copied])
  }

  @Test(arguments: [true, false]) func `a waiting plain write is kept only by a forced one on top`(isOnTop: Bool) {
    var fixture = waiting(peers: 1, isForced: false)
    let ours = fixture.node.replica.register.current
    let forced = (isOnTop ? ours : .initial).forcing(Stamp(generation: clock(fixture), value: 1))
    #expect(receiptOutcomes(show(forced, by: 1, in: &fixture)) == [isOnTop ? .copied : .overwritten])
  }

  @Test func `forced writes are not replaced with the many plain writes after them`() {
    var fixture = NodeFixture.settled(peers: 1)
    for _ in 0..<12 { _ = force(in: &fixture) }
    write(20, in: &fixture)
    #expect(outcomes(fixture) == [0, 0, 0])
    notify(StampWithLineage.initial.forcing(Stamp(generation: clock(fixture) + 500, value: 0)), in: &fixture)
    #expect(outcomes(fixture) == [20, 9, 3])
  }

  @Test(arguments: [true, false]) func `it ends the wait for a majority once it is accepted`(hasDisk: Bool) {
    var fixture = NodeFixture { ($0.size, $0.hasDisk) = (3, hasDisk) }
    #expect(force(in: &fixture).results == [])
    var effects = fixture.advance(by: fixture.node.settings.firstStampTimeout)
    if hasDisk {
      #expect(effects.results == [])
      #expect(!fixture.node.lifecycle.gate.isAuthoritative)
      effects = fixture.handle(.stored)
    }
    #expect(effects.results == [.done(Stamp(generation: clock(fixture), value: 1))])
    #expect(effects.contains(.publishState(.ready(.alone))))
  }

  @Test func `without a majority it is refused if it needs the old value, or cannot be forced`() {
    var fixture = NodeFixture { $0.size = 3 }
    fixture.advance(by: .seconds(2))
    let refusal = [RequestResult.notReady(.withoutMajority(met: 1, needed: 2))]
    #expect(force(.setBit(0, to: true), in: &fixture).results == refusal)
    #expect(force(.setTimed(1, for: .seconds(5), then: nil), in: &fixture).results == refusal)
    var ahead = fixture
    notify(StampWithLineage(Stamp(generation: clock(ahead) + 5000, value: 7)), in: &ahead)
    #expect(force(in: &ahead).results == refusal)
    #expect(force(.setTimed(1, for: .seconds(5), then: 0), in: &fixture).published.count == 1)
  }

  @Test(arguments: [1000, 1001] as [UInt64])
  func `a stamp that is more than a second ahead makes it a plain write`(lead: UInt64) {
    var fixture = NodeFixture.settled(peers: 1)
    let ahead = Stamp(generation: clock(fixture) + lead, value: 7)
    _ = fixture.handle(.notified(ahead, by: "other", RequestID(50)))
    let effects = force(in: &fixture)
    let written = Stamp(generation: ahead.generation + 1, value: 1)
    let reason: ForcedWrite.CannotForceError? = lead > 1000 ? .stampAhead(milliseconds: lead) : nil
    #expect(effects.results == [.done(written, notForced: reason)])
  }

  @Test(arguments: [false, true]) func `an unset clock makes it a plain write`(hasDisk: Bool) {
    var fixture = NodeFixture(wall: 1_000_000) { $0.hasDisk = hasDisk }
    fixture.advance(by: .seconds(2))
    var effects = force(in: &fixture)
    if hasDisk { effects += fixture.handle(.stored) }
    #expect(effects.results == [.done(Stamp(generation: 1, value: 1), notForced: .beforeRelease)])
  }

  @Test func `a timed one ends as usual`() {
    var fixture = NodeFixture.settled(peers: 1)
    _ = force(.setTimed(1, for: .seconds(2), then: 0), in: &fixture)
    let end = Stamp(generation: clock(fixture) + 1, value: 0)
    #expect(fixture.advance(by: .seconds(3)).published == [end])
  }
}
