// A wait counts the members that hold the client's write or a later one. A greater stamp is *later* if its age is known,
// and not above that of the request. Any other greater stamp is a *rival*.

import Testing

@testable import UnumCore

extension NodeFixture {
  /// All peers gossip the stamp.
  fileprivate mutating func receiveFromAll(_ stamp: Stamp, age: StampAge) -> [Effect] {
    Peer.numbered(1...2).flatMap { receiveGossip(stamp, age: age, from: $0) }
  }

  /// The peer p1 gossips a later write that it is still storing.
  fileprivate mutating func receiveGossip(_ stamp: Stamp, whileDiskHas generation: UInt64) -> [Effect] {
    var message = Peer(1).holding(stamp, age: .known(.zero)).message(.gossip)
    message.sender.durability = .storing
    message.sender.storedGeneration = generation
    return receive(message: message)
  }

  /// The outcome of the wait if no more news arrives.
  fileprivate var outcomesAtTimeout: [Receipt.Outcome] {
    var fork = self
    return fork.advance(by: .milliseconds(100)).receiptOutcomes
  }
}

struct RivalCopiesTests {
  private static let ours = Stamp(generation: NodeFixture.wall + 2_000_000, value: 1)
  /// A stamp just above ours, and below any that the node writes later.
  private static let greater = Stamp(generation: ours.generation + 10, value: 0)
  private static let older = StampAge.known(.seconds(5))
  private static let later = StampAge.known(.zero)

  /// A node with two silent peers. Ten milliseconds ago a client wrote 1, and it waits 100 ms for copies.
  private static func waiting(
    for goal: CopyGoal = .all, _ change: Write.Change = .set(1), hasDisk: Bool = false
  ) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 2) { $0.hasDisk = hasDisk }
    fixture.responding = []
    fixture.request(Write(change, waitFor: goal, timeout: .milliseconds(100)))
    if hasDisk { _ = fixture.handle(.stored) }
    fixture.advance(by: .milliseconds(10))
    return fixture
  }

  @Test(arguments: [
    (age: Duration.zero, outcome: Receipt.Outcome.copied, copies: 3),
    (age: .milliseconds(10), outcome: .copied, copies: 3),
    (age: .microseconds(10_001), outcome: .overwritten, copies: 0),
  ])
  func `a greater stamp is a copy unless it is older than the request`(
    age: Duration, outcome: Receipt.Outcome, copies: Int
  ) {
    var fixture = Self.waiting()

    let effects = fixture.receiveFromAll(Self.greater, age: .known(age))

    #expect(effects.receiptOutcomes == [outcome])
    #expect(effects.receipts.map(\.copies) == [copies])
    #expect(effects.receipts.map(\.stamp) == [Self.ours])
  }

  @Test func `members with the write and with later ones count together`() {
    var fixture = Self.waiting()

    var effects = fixture.receiveGossip(Self.ours, age: Self.later, from: Peer(1))
    effects += fixture.receiveGossip(Self.greater, age: Self.later, from: Peer(2))

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test(arguments: [Self.older, .atLeast(.seconds(5))])
  func `a client learns at once that an earlier write took its write's place`(age: StampAge) {
    var fixture = Self.waiting()

    let effects = fixture.receiveGossip(Self.greater, age: age)

    #expect(effects.receiptOutcomes == [.overwritten])
  }

  @Test func `with an unknown age the wait goes on, and times out as unknown`() {
    var fixture = Self.waiting()

    var effects = fixture.receiveFromAll(Self.greater, age: .unknown)
    effects += fixture.advance(by: .milliseconds(89))
    #expect(effects.results == [])

    effects = fixture.advance(by: .milliseconds(1))
    #expect(effects.receiptOutcomes == [.unknown])
    #expect(effects.receipts.map(\.copies) == [0])
  }

  @Test(arguments: [(Self.later, Receipt.Outcome.copied), (Self.older, .overwritten)])
  func `after a notify, a datagram with the stamp's age decides`(age: StampAge, outcome: Receipt.Outcome) {
    var fixture = Self.waiting()

    var effects = fixture.receiveNotify(Self.greater) + fixture.advance(by: .milliseconds(50))
    #expect(effects.receipts == [])
    #expect(fixture.outcomesAtTimeout == [.unknown])

    effects = fixture.receiveFromAll(Self.greater, age: age)
    #expect(effects.receiptOutcomes == [outcome])
  }

  /// The datagrams were sent as the stall began, so their age lacks its 30 s.
  @Test func `an earlier write that has waited in the socket during a stall does not pass for a later one`() {
    var fixture = Self.waiting()
    fixture.skipTime(.seconds(30))

    let effects = fixture.receiveFromAll(Self.greater, age: Self.older) + fixture.advance(by: .milliseconds(100))

    #expect(effects.receiptOutcomes == [.unknown])
  }

  @Test func `a rival that has waited in the socket during a stall is not a copy, although our next write beats it`() {
    var fixture = Self.waiting(for: .count(2))
    fixture.requestSet(1, id: 2)
    fixture.skipTime(.seconds(30))

    let effects = fixture.receiveGossip(Self.greater, age: Self.older) + fixture.advance(by: .milliseconds(100))

    #expect(effects.receiptOutcomes == [.tooFewCopies])
  }

  @Test(arguments: [Self.older, .unknown], [DurabilityState.inMemory, .stored])
  func `a member that holds a rival is not a copy, until it takes our later write`(
    age: StampAge, durability: DurabilityState
  ) {
    var fixture = Self.waiting(for: .count(2))
    // Our second write beats the rival, so the first is not overwritten.
    fixture.requestSet(1, id: 2)

    var effects = fixture.receiveGossip(Self.greater, age: age, durability)
    #expect(effects.results == [])
    #expect(fixture.outcomesAtTimeout == [.tooFewCopies])

    effects = fixture.receiveGossip(fixture.node.stamp, age: Self.later, durability)
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `once a member shows a rival, even members with the write must reach the stamp that we hold`() {
    var fixture = Self.waiting()
    fixture.receiveGossip(Self.ours, age: Self.later, from: Peer(2))
    fixture.requestSet(0, id: 2)
    fixture.receiveGossip(Self.greater, age: Self.older, from: Peer(1))

    var effects = fixture.receiveGossip(fixture.node.stamp, age: Self.later, from: Peer(1))
    #expect(effects.results == [])

    effects = fixture.receiveGossip(fixture.node.stamp, age: Self.later, from: Peer(2))
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `a member that showed a rival before the write is not a copy`() {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    fixture.receiveGossip(fixture.stamp(0, in: .seconds(60)), age: Self.older)

    let effects = fixture.requestSet(1, waitFor: .all, within: .milliseconds(100))

    #expect(effects.results == [])
    #expect(fixture.outcomesAtTimeout == [.tooFewCopies])
  }

  @Test(arguments: [Self.older, .unknown]) func `the same value without a timer passes`(age: StampAge) {
    var fixture = Self.waiting()
    let same = Stamp(generation: Self.greater.generation, value: 1)

    var effects = fixture.receiveGossip(same, age: age, from: Peer(1))
    #expect(effects.results == [], "p2 has no copy yet")

    effects = fixture.receiveGossip(same, age: age, from: Peer(2))
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `a rival is not a copy, although the stamp that we hold has the same value as the write`() {
    var fixture = Self.waiting()
    let same = Stamp(generation: Self.greater.generation + 1, value: 1)

    var effects = fixture.receiveGossip(same, age: Self.older, from: Peer(1))
    effects += fixture.receiveGossip(Self.greater, age: Self.older, from: Peer(2))

    #expect(effects.results == [])
    #expect(fixture.outcomesAtTimeout == [.tooFewCopies])
  }

  /// Hosts that set one timed value at once must all succeed. The request is 10 ms old.
  @Test(arguments: [
    (age: Duration.zero, then: Int64(0), outcome: Receipt.Outcome.copied),
    (age: .milliseconds(110), then: 0, outcome: .copied),
    (age: .microseconds(110_001), then: 0, outcome: .overwritten),
    (age: .microseconds(10_001), then: 1, outcome: .overwritten),
  ])
  func `the same value with the same timer passes unless it is over 100 ms earlier`(
    age: Duration, then: Int64, outcome: Receipt.Outcome
  ) {
    var fixture = Self.waiting(.setTimed(1, for: .seconds(9), then: 0))
    let other = Stamp.timed(generation: Self.greater.generation, value: 1, seconds: 9, then: then)

    let effects = fixture.receiveFromAll(other, age: .known(age))

    #expect(effects.receiptOutcomes == [outcome])
  }

  @Test(arguments: [Self.older, .unknown]) func `the end of the write's own timer is a copy`(age: StampAge) {
    var fixture = Self.waiting(.setTimed(1, for: .seconds(9), then: 0))

    let effects = fixture.receiveFromAll(Stamp(generation: Self.ours.generation + 1, value: 0), age: age)

    #expect(effects.receiptOutcomes == [.copied])
  }

  /// The write is made 1.5 s after its request. The other stamp comes between the two.
  @Test func `a stamp is later if it is younger than the request, although the write had to wait`() {
    var fixture = NodeFixture()
    fixture.join([Peer(1).nonAuthoritative])
    fixture.requestSet(1, waitFor: .all, within: .seconds(1))
    fixture.advance(by: .milliseconds(1400))
    fixture.responding = []
    #expect(fixture.advance(by: .milliseconds(100)).accepted == [fixture.stamp(1, in: .milliseconds(-1500))])

    let effects = fixture.receiveGossip(fixture.stamp(0, in: .seconds(1)), age: .known(.seconds(1)))

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test(arguments: [Self.later, Self.older]) func `a stamp above the ceiling is not a copy`(age: StampAge) {
    var fixture = Self.waiting()
    let refused = Stamp(generation: fixture.node.context.ceiling.forMembers + 60_000_000, value: 1)

    let effects = fixture.receiveFromAll(refused, age: age)

    #expect(effects.results == [])
    #expect(fixture.outcomesAtTimeout == [.tooFewCopies])
  }

  @Test(arguments: [false, true])
  func `a node's own later writes neither overwrite a write nor hide its copies`(hasDisk: Bool) {
    var fixture = Self.waiting(for: .count(2), hasDisk: hasDisk)
    var writes: [Stamp] = []
    for number: Int64 in 0..<3000 {
      fixture.requestSet(number % 2, id: 2)
      if hasDisk { _ = fixture.handle(.stored) }
      writes.append(fixture.node.stamp)
    }
    #expect(fixture.outcomesAtTimeout == [.tooFewCopies])

    let effects = fixture.receiveGossip(writes[1000], age: Self.later, hasDisk ? .stored : .inMemory)

    #expect(effects.receiptOutcomes == [.copied])
    #expect(effects.receipts.map(\.onDisk) == [hasDisk ? 2 : 0])
  }

  // MARK: Disks

  @Test func `a member with a disk counts for a later write only once it has stored that`() {
    var fixture = Self.waiting(for: .count(2))

    var effects = fixture.receiveGossip(Self.greater, age: Self.later, .storing)
    #expect(effects.results == [])

    effects = fixture.receiveGossip(Self.greater, age: Self.later, .stored)
    #expect(effects.receipts.map(\.onDisk) == [1])
  }

  @Test func `our own disk is not a copy while it holds a rival`() {
    var fixture = Self.waiting(for: .count(2), hasDisk: true)
    let latest = Stamp(generation: Self.greater.generation + 1, value: 1)
    // The disk stores the rival. Then a later write wins, and still waits for its sync.
    fixture.receiveGossip(Self.greater, age: .unknown)
    _ = fixture.handle(.stored)

    var effects = fixture.receiveGossip(latest, age: Self.later) + fixture.advance(by: .milliseconds(20))
    #expect(effects.results == [])

    effects = fixture.handle(.stored) + fixture.advance(by: .milliseconds(50))
    #expect(effects.receiptOutcomes == [.copied])
  }

  /// Both stamps arrive before the wait begins. The one that we hold has the write's value, so it ends no wait.
  @Test func `a member that showed a rival while the write waited for our disk is not a copy`() {
    var fixture = NodeFixture.settled(peers: 2) { $0.hasDisk = true }
    fixture.responding = []
    fixture.requestSet(1, waitFor: .all, within: .milliseconds(100))
    let same = Stamp(generation: Self.greater.generation + 1, value: 1)
    fixture.receiveGossip(same, age: Self.older, from: Peer(1))
    fixture.receiveGossip(Self.greater, age: Self.older, from: Peer(2))

    let effects = fixture.handle(.stored) + fixture.handle(.stored) + fixture.advance(by: .milliseconds(100))

    #expect(effects.receiptOutcomes == [.tooFewCopies])
    #expect(effects.receipts.map(\.behind) == [["p2"]])
  }

  /// A datagram gives only the generation on a disk that is still storing. It may be that of a rival that we never saw.
  @Test func `a greater generation on a member's disk is not a copy, until the disk reaches the stamp that we hold`() {
    var fixture = Self.waiting(for: .count(2))
    let held = fixture.stamp(1)

    var effects = fixture.receiveGossip(held, whileDiskHas: Self.greater.generation)
    #expect(effects.receipts == [])
    #expect(fixture.outcomesAtTimeout == [.tooFewCopies])

    // In a stream the disk never has the member's newest stamp.
    effects = fixture.receiveGossip(fixture.stamp(0, in: .microseconds(2)), whileDiskHas: held.generation + 1)
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `a member's disk counts at once if it has the later write of another waiting client`() {
    var fixture = Self.waiting(for: .count(2))
    fixture.requestSet(0, waitFor: .count(2), within: .seconds(1), id: 2)
    let second = fixture.node.stamp
    fixture.requestSet(1, id: 3)

    let effects = fixture.receiveGossip(fixture.node.stamp, whileDiskHas: second.generation)

    #expect(effects.receipts.map(\.stamp) == [Self.ours])
    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test(arguments: [0, 1, 2, 3] as [Int64]) func `with right clocks no wait fails as overwritten`(gap: Int64) {
    var harness = Harness()
    harness.startCluster(["a", "b", "c"])
    harness.run(.seconds(5))

    for number in 0..<30 {
      let write = Write(.set(Int64(number % 2)), waitFor: .all)
      harness.handle(harness.hosts[number % 3].name, .writeRequested(write, RequestID(UInt64(number))))
      harness.run(.microseconds(400 * gap))
    }
    harness.run(.seconds(3))

    #expect(harness.effects(since: 0).receiptOutcomes == Array(repeating: .copied, count: 30))
    #expect(harness.effects(since: 0).losses == [])
  }
}
