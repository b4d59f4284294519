// A forced write takes the clock as its generation, replaces earlier plain writes, and is never lost in silence.
//
// A lost write is *replaced* if a later forced write took its place on purpose, *overwritten* if a concurrent write
// won, and *unknown* if the winner's lineage cannot tell. A *lineage* has eight entries for a stamp's latest ancestors.
// A plain write takes one entry, and a forced write takes five. `OwnWriteOutcomes` says which writes *keep* another.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// The wall clock in milliseconds, which is the generation that a forced write takes.
  fileprivate var clock: UInt64 { node.context.clockMilliseconds }

  @discardableResult
  fileprivate mutating func force(_ change: Write.Change) -> [Effect] {
    handle(.writeRequested(change, RequestID(99), isForced: true))
  }

  /// Makes plain writes of the value 5.
  fileprivate mutating func write(times count: UInt64) {
    for number in 0..<count { _ = handle(.setRequested(5, RequestID(number))) }
  }

  fileprivate mutating func receiveNotify(_ write: StampWithLineage) {
    _ = handle(.notified(write.stamp, write.lineage, by: "other", RequestID(50)))
  }

  fileprivate mutating func receiveGossip(_ write: StampWithLineage, from peer: Peer) -> [Effect] {
    receive(from: peer.holding(write))
  }

  /// From now on these peers hold this write, and answer pings.
  fileprivate mutating func answerPings(from peers: [Peer], holding write: StampWithLineage) -> [Effect] {
    responding = peers.map { $0.holding(write) }
    return advance(by: .milliseconds(20))
  }
}

struct ForcedWritesTests {
  /// A node that has written the value 1. Its client waits for copies on all peers, which are silent.
  private func waiting(peers: Int, isForced: Bool = true) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: peers)
    fixture.responding = []
    _ = fixture.handle(.writeRequested(.set(1), RequestID(1), isForced: isForced))
    _ = fixture.handle(.copiesWanted(fixture.node.stamp, .all, within: .seconds(1), RequestID(2), isForced: isForced))
    return fixture
  }

  @Test func `a forced write takes the clock as its generation, and replaces the node's own writes`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(times: 20)

    var effects = fixture.force(.set(1))
    #expect(effects.results == [.done(Stamp(generation: fixture.clock, value: 1))])
    #expect(effects.reports == [.writesReplaced(through: Stamp(generation: 20, value: 5))])
    #expect(fixture.lostWrites == LostWrites(replaced: 20))

    // The clock has not moved, so the next generation is used.
    effects = fixture.force(.set(0))
    #expect(effects.results == [.done(Stamp(generation: fixture.clock + 1, value: 0))])
  }

  /// Two entries mark a forced write, so the mark stays in the lineage for six more writes.
  @Test(arguments: [
    (writesOnTop: 0, expected: LostWrites(replaced: 20)),
    (writesOnTop: 6, expected: LostWrites(replaced: 20)),
    (writesOnTop: 7, expected: LostWrites(unknown: 20)),
  ])
  func `writes count as replaced as long as the winner's lineage shows a forced write`(
    writesOnTop: Int, expected: LostWrites
  ) {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(times: 20)
    var winner = StampWithLineage.initial.forcing(Stamp(generation: fixture.clock, value: 1))
    for _ in 0..<writesOnTop { winner = winner.next(2) }

    fixture.receiveNotify(winner)

    #expect(fixture.lostWrites == expected)
  }

  @Test func `a write that came after the forced one, and lost to it, counts as overwritten`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(times: 3)
    let forced = Stamp(generation: fixture.clock, value: 1)
    fixture.advance(by: .milliseconds(5))
    fixture.write(times: 2)

    fixture.receiveNotify(StampWithLineage.initial.forcing(forced))

    #expect(fixture.lostWrites == LostWrites(replaced: 3, overwritten: 2))
  }

  @Test(arguments: [
    (millisecondsAhead: UInt64(1000), expected: LostWrites(replaced: 3)),
    (millisecondsAhead: UInt64(1001), expected: LostWrites(replaced: 1, overwritten: 2)),
  ])
  func `a forced write that is over a second ahead replaces only its ancestors`(
    millisecondsAhead: UInt64, expected: LostWrites
  ) {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.write(times: 3)
    let firstWrite = StampWithLineage.initial.next(5, tags: .fixture)

    fixture.receiveNotify(firstWrite.forcing(Stamp(generation: fixture.clock + millisecondsAhead, value: 1)))

    #expect(fixture.lostWrites == expected)
  }

  /// Another node's write, with its value.
  enum Step {
    case plain(Int64)
    case forced(Int64)
    /// Its timer ends with the value 1.
    case forcedTimed(Int64)

    func apply(to write: StampWithLineage, clock: UInt64) -> StampWithLineage {
      switch self {
      case .plain(let value): write.next(value)
      case .forced(let value): write.forcing(Stamp(generation: clock, value: value))
      case .forcedTimed(let value): write.forcing(.timed(generation: clock, value: value, seconds: 9, then: 1))
      }
    }
  }

  /// A series of writes.
  struct Branch {
    enum Base { case ours, initial, previousBranch }

    var base: Base
    var steps: [Step]

    static func onOurs(_ steps: Step...) -> Branch { Branch(base: .ours, steps: steps) }
    static func onInitial(_ steps: Step...) -> Branch { Branch(base: .initial, steps: steps) }
    static func onPrevious(_ steps: Step...) -> Branch { Branch(base: .previousBranch, steps: steps) }
  }

  /// What the node says of a write, in its receipt and in its counters.
  enum Fate {
    case copied, overwritten, unknown
    /// The write is kept by a repetition, but no member can confirm it any more.
    case keptWithoutCopies
  }

  /// The branches that a member gossips after our forced write of the value 1, and the fate of that write.
  private static let histories: [([Branch], Fate)] = [
    // The last write is on top of ours, or has its value.
    ([.onOurs(.forced(1))], .copied),
    ([.onOurs(.forced(2))], .copied),
    ([.onOurs(.plain(2), .plain(3), .forced(4), .plain(5))], .copied),
    ([.onOurs(.forced(2), .forced(2), .forced(2))], .copied),
    ([.onInitial(.forced(1))], .copied),
    ([.onInitial(.forced(2), .forced(3), .forced(1))], .copied),
    ([.onInitial(.forced(2), .plain(1))], .copied),
    ([.onInitial(.forced(1)), .onOurs(.forced(2))], .copied),
    ([.onOurs(.forcedTimed(1))], .copied),
    // The last write keeps ours only through a write that we have held.
    ([.onInitial(.forced(1)), .onPrevious(.plain(2))], .keptWithoutCopies),
    ([.onInitial(.forced(1)), .onPrevious(.forced(2))], .keptWithoutCopies),
    ([.onOurs(.forced(2)), .onInitial(.forced(2))], .keptWithoutCopies),
    // The lineage shows that the last write does not keep ours.
    ([.onInitial(.forced(2))], .overwritten),
    ([.onInitial(.forcedTimed(1))], .overwritten),
    ([.onInitial(.forced(1)), .onInitial(.forced(2))], .overwritten),
    ([.onOurs(.plain(2)), .onInitial(.forced(3))], .overwritten),
    // There is a greater forced ancestor that we never held. It may have had our value, just now or long ago.
    ([.onInitial(.forced(1), .plain(2))], .unknown),
    ([.onInitial(.forced(1), .forced(2))], .unknown),
    ([.onOurs(.forced(1), .plain(2))], .unknown),
    ([.onInitial(.forced(2), .plain(3), .plain(3), .plain(3))], .unknown),
    // The lineage does not reach back far enough to tell.
    ([.onInitial(.forced(2), .plain(3), .plain(3), .plain(3), .plain(3))], .unknown),
    ([.onOurs(.forced(2), .forced(3))], .unknown),
    ([.onInitial(.forcedTimed(2), .forcedTimed(3))], .unknown),
    ([.onInitial(.forcedTimed(2), .plain(3))], .unknown),
    ([.onInitial(.forced(2), .plain(1), .plain(3))], .unknown),
  ]

  @Test(arguments: histories)
  func `the receipt and the counters tell the fate of a forced write`(branches: [Branch], fate: Fate) {
    var fixture = waiting(peers: 2)
    let ours = fixture.currentWrite
    var clock = ours.generation
    var tip = ours
    var effects = [Effect]()

    for branch in branches {
      if branch.base == .ours { tip = ours }
      if branch.base == .initial { tip = .initial }
      for step in branch.steps {
        clock += 20  // Milliseconds between writes.
        tip = step.apply(to: tip, clock: clock)
      }
      effects += fixture.receiveGossip(tip, from: Peer(1))
    }
    #expect(!effects.receiptOutcomes.contains(.copied), "p2 has no copy yet")

    effects += fixture.answerPings(from: [Peer(1), Peer(2)], holding: tip)
    let expected: (outcome: Receipt.Outcome, lost: LostWrites) =
      switch fate {
      case .copied: (.copied, LostWrites())
      case .keptWithoutCopies: (.unknown, LostWrites())
      case .overwritten: (.overwritten, LostWrites(overwritten: 1))
      case .unknown: (.unknown, LostWrites(unknown: 1))
      }
    #expect(effects.receiptOutcomes == [expected.outcome])
    #expect(fixture.lostWrites == expected.lost)
  }

  @Test func `a write on top of a value that was forced twice is a copy of the second write`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    for _ in 0..<2 { fixture.force(.set(1)) }
    _ = fixture.handle(.copiesWanted(fixture.node.stamp, .all, within: .seconds(1), RequestID(2), isForced: true))

    let effects = fixture.receiveGossip(fixture.currentWrite.next(0), from: Peer(1))

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `a member does not count for an ancestor of a repetition`() {
    var fixture = waiting(peers: 2)
    let ours = fixture.currentWrite
    let rival = StampWithLineage.initial.forcing(Stamp(generation: ours.generation + 1, value: 2))
    let ourValueAgain = rival.forcing(Stamp(generation: ours.generation + 2, value: 1))

    var effects = fixture.answerPings(from: [Peer(1)], holding: ourValueAgain)
    effects += fixture.receiveGossip(rival, from: Peer(2))
    #expect(effects.receiptOutcomes == [])

    effects = fixture.answerPings(from: [Peer(2)], holding: ourValueAgain)
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `a rival is not a copy, even if a later write on top of ours has the same value`() {
    var fixture = waiting(peers: 2)
    let ours = fixture.currentWrite
    let rival = StampWithLineage.initial.forcing(Stamp(generation: ours.generation + 1, value: 2))
    let later = ours.forcing(Stamp(generation: ours.generation + 2, value: 2))

    var effects = fixture.receiveGossip(later, from: Peer(1))
    #expect(effects.receiptOutcomes == [])

    effects = fixture.receiveGossip(rival, from: Peer(2))
    #expect(effects.receiptOutcomes == [])

    effects = fixture.receiveGossip(later, from: Peer(2))
    #expect(effects.receiptOutcomes == [.copied])
  }

  /// A stamp with our value, 1, keeps our write whatever its lineage is.
  @Test(arguments: [
    (value: Int64(1), expected: LostWrites()),
    (value: Int64(2), expected: LostWrites(unknown: 1)),
  ])
  func `a wait outlasts a notify without a lineage`(value: Int64, expected: LostWrites) {
    var fixture = waiting(peers: 1)
    let ours = fixture.currentWrite
    let next = ours.forcing(Stamp(generation: ours.generation + 50, value: value))

    fixture.receiveNotify(StampWithLineage(next.stamp, .unknown))
    var effects = fixture.advance(by: .milliseconds(30))
    #expect(effects.receiptOutcomes == [])
    #expect(fixture.lostWrites == expected)

    effects = fixture.answerPings(from: [Peer(1)], holding: next)
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test(arguments: [
    (isOnTop: true, outcome: Receipt.Outcome.copied),
    (isOnTop: false, outcome: .overwritten),
  ])
  func `a forced write is a copy of a plain write only if it is on top of it`(isOnTop: Bool, outcome: Receipt.Outcome) {
    var fixture = waiting(peers: 1, isForced: false)
    let parent = isOnTop ? fixture.currentWrite : .initial
    let forced = parent.forcing(Stamp(generation: fixture.clock, value: 2))

    let effects = fixture.receiveGossip(forced, from: Peer(1))

    #expect(effects.receiptOutcomes == [outcome])
  }

  @Test func `lost forced writes never count as replaced, even below many plain writes`() {
    var fixture = NodeFixture.settled(peers: 1)
    for _ in 0..<15 { fixture.force(.set(1)) }

    fixture.write(times: 20)
    #expect(fixture.lostWrites == LostWrites())

    fixture.receiveNotify(StampWithLineage.initial.forcing(Stamp(generation: fixture.clock + 500, value: 0)))
    // The node tracks its last 32 writes one by one. The three before them are unknown.
    #expect(fixture.lostWrites == LostWrites(replaced: 20, overwritten: 12, unknown: 3))
  }

  @Test func `forced writes that were counted as unknown are not counted again at the next loss`() {
    let moreThanTracked: UInt64 = 40
    var fixture = NodeFixture.settled(peers: 1)
    for _ in 0..<moreThanTracked { fixture.force(.set(1)) }
    fixture.receiveNotify(StampWithLineage(Stamp(generation: fixture.clock + 100, value: 0)))
    fixture.write(times: 1)

    fixture.receiveNotify(StampWithLineage(Stamp(generation: fixture.clock + 200, value: 0)))

    #expect(fixture.lostWrites == LostWrites(unknown: moreThanTracked + 1))
  }

  @Test func `a forced write stays kept when many plain writes on top of it are replaced`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.force(.set(1))
    fixture.write(times: 50)

    fixture.receiveNotify(fixture.currentWrite.forcing(Stamp(generation: fixture.clock + 500, value: 0)))

    #expect(fixture.lostWrites == LostWrites(replaced: 50))
  }

  @Test(arguments: [true, false])
  func `an accepted forced write ends the node's wait for a majority`(hasDisk: Bool) {
    var fixture = NodeFixture {
      $0.size = 3
      $0.hasDisk = hasDisk
    }

    var effects = fixture.force(.set(1))
    #expect(effects.results == [])

    effects = fixture.advance(by: fixture.node.settings.firstStampTimeout)
    if hasDisk {
      #expect(effects.results == [])
      #expect(!fixture.node.lifecycle.gate.isAuthoritative)

      effects = fixture.handle(.stored)
    }
    #expect(effects.results == [.done(Stamp(generation: fixture.clock, value: 1))])
    #expect(effects.contains(.publishState(.ready(.cutOff))))
  }

  @Test func `without a majority a forced write is refused if it needs the old value, or the stamp is ahead`() {
    var fixture = NodeFixture { $0.size = 3 }
    fixture.advance(by: .seconds(2))
    let refusal = [RequestResult.notReady(.withoutMajority(met: 1, needed: 2))]

    var effects = fixture.force(.setBit(0, to: true))
    #expect(effects.results == refusal)

    effects = fixture.force(.setTimed(1, for: .seconds(5), then: nil))
    #expect(effects.results == refusal)

    var fork = fixture
    fork.receiveNotify(StampWithLineage(Stamp(generation: fork.clock + 5000, value: 7)))
    effects = fork.force(.set(1))
    #expect(effects.results == refusal)

    effects = fixture.force(.setTimed(1, for: .seconds(5), then: 0))
    #expect(effects.published.count == 1)
  }

  @Test(
    arguments: [
      (millisecondsAhead: 1000, reason: nil),
      (millisecondsAhead: 1001, reason: .stampAhead(milliseconds: 1001)),
    ] as [(UInt64, ForcedWrite.CannotForceError?)])
  func `a forced write becomes a plain one if the stamp is over a second ahead`(
    millisecondsAhead: UInt64, reason: ForcedWrite.CannotForceError?
  ) {
    var fixture = NodeFixture.settled(peers: 1)
    let ahead = Stamp(generation: fixture.clock + millisecondsAhead, value: 7)
    fixture.receiveNotify(StampWithLineage(ahead))

    let effects = fixture.force(.set(1))

    #expect(effects.results == [.done(Stamp(generation: ahead.generation + 1, value: 1), notForced: reason)])
  }

  @Test(arguments: [false, true]) func `a forced write becomes a plain one if the clock is unset`(hasDisk: Bool) {
    var fixture = NodeFixture(wall: 1_000_000) { $0.hasDisk = hasDisk }
    fixture.advance(by: .seconds(2))

    var effects = fixture.force(.set(1))
    if hasDisk { effects += fixture.handle(.stored) }

    #expect(effects.results == [.done(Stamp(generation: 1, value: 1), notForced: .beforeRelease)])
  }

  @Test func `a forced timed write ends as usual`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.force(.setTimed(1, for: .seconds(2), then: 0))
    let end = Stamp(generation: fixture.clock + 1, value: 0)

    let effects = fixture.advance(by: .seconds(3))

    #expect(effects.published == [end])
  }
}
