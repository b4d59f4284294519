// Clients that wait until other members hold their write: when they get their results, and what that costs.
//
// A wait ends with a *receipt*, whose copies include the node's own. `size` is the configured size of the cluster. A
// node that changes its address is listed twice for a while, so members count together only if their acks show that
// they ran at the same instant.

import Foundation
import Testing

@testable import UnumCore

/// The stamp that most of these tests wait for: the write of 5 on a node that has just settled.
private let written = Stamp(generation: NodeFixture.wall + 2_000_000, value: 5)

extension NodeFixture {
  /// A client writes 5, and waits for copies.
  @discardableResult
  fileprivate mutating func writeAndWait(for goal: CopyGoal, within timeout: Duration, id: UInt64 = 1) -> [Effect] {
    requestSet(written.value, waitFor: goal, within: timeout, id: id)
  }

  /// A peer sends a datagram which says that it holds `stamp`, and whether its disk has it.
  @discardableResult
  fileprivate mutating func receive(
    _ body: Message.Body = .gossip, from peer: Peer, holding stamp: Stamp, _ durability: DurabilityState,
    nonce: UInt64 = 0, rumours: [Record] = []
  ) -> [Effect] {
    var message = peer.holding(stamp).message(body, nonce: nonce, rumours: rumours)
    message.sender.durability = durability
    return receive(message: message)
  }
}

struct CopyWaitsTests {
  /// A node with four peers, 100 ms after a client has begun to wait for its write.
  /// - Parameter responding: how many of the peers respond.
  private func startWait(
    _ goal: CopyGoal, responding: Int, within timeout: Duration = .seconds(2)
  ) -> (receipts: [Receipt], fixture: NodeFixture) {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
    fixture.responding = Array(fixture.responding.prefix(responding))
    var effects = fixture.writeAndWait(for: goal, within: timeout)
    effects += fixture.advance(by: .milliseconds(100))
    return (effects.receipts, fixture)
  }

  @Test(arguments: [
    (goal: CopyGoal.majority, needed: 3),
    (goal: .all, needed: 5),
    (goal: .count(2), needed: 2),
    (goal: .count(1), needed: 1),
  ])
  func `a client learns when enough members hold its write`(goal: CopyGoal, needed: Int) throws {
    let (receipts, _) = startWait(goal, responding: 4)

    let receipt = try #require(receipts.first)
    #expect(receipt.outcome == .copied)
    #expect(receipt.needed == needed)
    #expect(receipt.copies >= needed)
    #expect(receipt.stamp == written)
    #expect(receipt.isSuperseded == false)
    #expect(receipt.members == 5)
    #expect(receipt.onDisk == 0)
    #expect(receipt.waited < .milliseconds(20))
  }

  /// Two of four are not a majority, or else both sides of a partition would have one.
  @Test(arguments: [
    (size: 1, active: 1, needed: 1),
    (size: 2, active: 2, needed: 2),
    (size: 3, active: 3, needed: 2),
    (size: 4, active: 2, needed: 3),
    (size: 5, active: 2, needed: 3),
    (size: 3, active: 4, needed: 3),
    (size: 1, active: 6, needed: 4),
  ])
  func `a majority is more than half of the size, or of the active members if they are more`(
    size: Int, active: Int, needed: Int
  ) throws {
    var fixture = NodeFixture { $0.size = size }
    fixture.join((1..<active).map { Peer($0) })
    fixture.advance(by: .seconds(4))
    fixture.responding = []

    var effects = fixture.writeAndWait(for: .majority, within: .milliseconds(10))
    effects += fixture.advance(by: .milliseconds(20))

    let receipt = try #require(effects.receipts.first)
    #expect(receipt.members == max(size, active))
    #expect(receipt.needed == needed)
  }

  @Test func `a node reports once that the size is too small, when it is first exceeded`() {
    var fixture = NodeFixture { $0.size = 3 }
    let warning = Report.note(.sizeTooSmall(size: 3))

    var effects = fixture.join([Peer(1), Peer(2)])
    #expect(!effects.reports.contains(warning))

    effects = fixture.join([Peer(3)])
    #expect(effects.reports.contains(warning))

    effects = fixture.join([Peer(4)])
    #expect(!effects.reports.contains(warning))
  }

  /// Neither the 8 ms between rounds of pings nor the limit on unacknowledged pings may delay a write.
  @Test func `each of many consecutive writes gets its copies within 4 ms`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
    var slowest = Duration.zero

    for number: UInt64 in 1...200 {
      var effects = fixture.writeAndWait(for: .all, within: .seconds(2), id: number)
      let deadline = fixture.elapsed + .milliseconds(10)
      while effects.receipts.isEmpty, fixture.elapsed < deadline { effects += fixture.advance(by: .milliseconds(1)) }
      let receipt = try #require(effects.receipts.first)
      slowest = max(slowest, receipt.waited)
    }

    #expect(slowest <= .milliseconds(4))
  }

  @Test func `members that died or left do not count, and the missing ones are named if the goal needs them`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 3 }
    fixture.advance(by: .seconds(2))
    // p2 leaves, and p3 and p4 die. The cluster still had its size without p2, so p2 is not missing.
    fixture.responding.removeLast(3)
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    fixture.advance(by: .seconds(30))

    let cases: [(goal: CopyGoal, needed: Int, missing: [String])] = [
      (.majority, 2, []), (.all, 3, ["p3", "p4"]),
    ]
    for (goal, needed, missing) in cases {
      var effects = fixture.writeAndWait(for: goal, within: .milliseconds(100))
      effects += fixture.advance(by: .milliseconds(100))
      let receipt = try #require(effects.receipts.first)
      #expect(receipt.copies == 2)
      #expect(receipt.needed == needed)
      #expect(receipt.behind.sorted() == missing)
    }
  }

  @Test func `a receipt tells a member with a failed disk from a silent one`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.responding = []
    var failing = Peer(1)
    failing.alarms = AlarmSet(kinds: [.diskFailed])
    let effects = fixture.writeAndWait(for: .all, within: .milliseconds(100)) + fixture.advance(by: .milliseconds(5))
    let ping = try #require(effects.sent(.ping, to: failing.address).last)

    fixture.receive(.ack, from: failing, holding: written, .storing, nonce: ping.message.nonce)

    let receipt = try #require(fixture.advance(by: .milliseconds(100)).receipts.first)
    #expect(receipt.behind == ["p1", "p2"])
    #expect(receipt.unableToStore == ["p1"])
  }

  @Test func `a receipt does not blame a disk that has recovered during the wait`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    var peer = Peer(1)
    _ = fixture.writeAndWait(for: .all, within: .milliseconds(100))
    peer.alarms = AlarmSet(kinds: [.diskFailed])
    fixture.receive(.ack, from: peer, holding: written, .storing)

    peer.alarms = []
    fixture.receive(.ack, from: peer, holding: written, .storing)

    let receipt = try #require(fixture.advance(by: .milliseconds(100)).receipts.first)
    #expect(receipt.behind == ["p1"])
    #expect(receipt.unableToStore == [])
  }

  /// Two members that ran at the same time are different nodes, so the namesake has not replaced p2.
  @Test func `a wait for all names a dead member that ran beside its namesake`() throws {
    var fixture = NodeFixture.settled(peers: 2) { $0.size = 2 }
    var namesake = Peer(14, named: "p2")
    namesake.incarnation = Peer(2).incarnation + 1
    fixture.join([namesake])
    fixture.advance(by: .seconds(10))

    fixture.responding.removeAll { $0 == Peer(2) }
    fixture.advance(by: .seconds(30))
    #expect(fixture.member(Peer(2))?.status == .dead)

    var effects = fixture.writeAndWait(for: .all, within: .seconds(1))
    effects += fixture.advance(by: .milliseconds(100))
    let receipt = try #require(effects.receipts.first)
    #expect(receipt.behind == ["p2"])
  }

  @Test func `a wait for all that succeeds names the dead, but not those that left or were replaced`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 2 }
    // p2 leaves, p3 and p4 die, and a new process replaces p4.
    fixture.responding.removeLast(3)
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    fixture.advance(by: .seconds(30))
    var successor = Peer(14, named: "p4")
    successor.incarnation = Peer(4).incarnation + 1
    fixture.join([successor])

    var effects = fixture.writeAndWait(for: .all, within: .seconds(1))
    effects += fixture.advance(by: .milliseconds(100))

    let receipt = try #require(effects.receipts.first)
    #expect(receipt.outcome == .copied)
    #expect(receipt.behind == ["p3"])
  }

  /// A dead member may be cut off, and serve another value.
  @Test func `without a size, a wait for all counts the dead until they are replaced, but not those that left`() throws
  {
    var fixture = NodeFixture.settled(peers: 3)
    // p2 leaves, and p3 dies.
    fixture.responding.removeLast(2)
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    fixture.advance(by: .seconds(30))

    var effects = fixture.writeAndWait(for: .all, within: .seconds(1)) + fixture.advance(by: .seconds(1))
    let withDead = try #require(effects.receipts.first)
    #expect(withDead.outcome == .tooFewCopies)
    #expect(withDead.copies == 2)
    #expect(withDead.needed == 3)

    fixture.join([Peer(13, named: "p3").inNextIncarnation])
    effects = fixture.writeAndWait(for: .all, within: .seconds(1), id: 2) + fixture.advance(by: .seconds(1))
    let withSuccessor = try #require(effects.receipts.first)
    #expect(withSuccessor.outcome == .copied)
    #expect(withSuccessor.needed == 3)
  }

  @Test func `a node that leaves still counts itself among all`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.responding.removeLast()
    fixture.advance(by: .seconds(30))
    var effects = fixture.writeAndWait(for: .all, within: .seconds(1)) + fixture.advance(by: .milliseconds(100))

    effects += fixture.handle(.leaveRequested) + fixture.advance(by: .seconds(1))

    #expect(effects.receipts.map(\.outcome) == [.tooFewCopies])
    #expect(effects.receipts.map(\.needed) == [3])
  }

  /// A restarted node lists none of the members that it remembers.
  @Test(arguments: [false, true])
  func `without a size, a node that is cut off is not all by itself`(remembersMember: Bool) throws {
    var fixture = NodeFixture(lastSeen: remembersMember ? [RememberedMember(address: Peer(1).address, lost: nil)] : [])
    fixture.advance(by: .seconds(2))

    let effects = fixture.writeAndWait(for: .all, within: .seconds(1)) + fixture.advance(by: .seconds(1))

    let receipt = try #require(effects.receipts.first)
    #expect(receipt.outcome == (remembersMember ? .tooFewCopies : .copied))
    #expect(receipt.needed == (remembersMember ? 2 : 1))
  }

  @Test func `a node that restarts at a new address does not count twice`() throws {
    var fixture = startWait(.majority, responding: 1, within: .milliseconds(300)).fixture

    // p1 falls silent, and p9 appears. They may be the same node.
    fixture.responding = []
    var effects = fixture.join([Peer(9)])
    effects += fixture.advance(by: .milliseconds(200))

    let receipt = try #require(effects.receipts.first)
    #expect(fixture.member(Peer(1))?.convergence == .current)
    #expect(fixture.member(Peer(9))?.convergence == .current)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 2)
  }

  @Test func `a join takes no copies away`() throws {
    var fixture = startWait(.all, responding: 3, within: .milliseconds(300)).fixture
    fixture.responding = []

    fixture.join([Peer(9)])
    let effects = fixture.advance(by: .milliseconds(200))

    #expect(effects.receipts.map(\.copies) == [4], "the node, and the three peers that responded before the join")
  }

  @Test func `a newcomer counts once the others have responded again`() {
    var fixture = startWait(.count(6), responding: 4).fixture
    // Without probes, only the wait's own pings can bring those responses.
    fixture.node.detector.probe.stop()

    fixture.join([Peer(9)])
    let effects = fixture.advance(by: .milliseconds(300))

    #expect(effects.receipts.map(\.copies) == [6])
  }

  @Test(arguments: [false, true])
  func `a node that restarts at another member's address does not count twice`(hasLeft: Bool) {
    var fixture = startWait(.majority, responding: 1, within: .milliseconds(300)).fixture
    if hasLeft { fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)]) }

    // p1 falls silent, and a new process appears at the address of p2. They may be the same node.
    var restarted = Peer(2)
    restarted.incarnation += 1000
    fixture.responding = [restarted]
    var effects = fixture.receive(from: restarted, rumours: [restarted.record()])
    effects += fixture.advance(by: .milliseconds(200))

    #expect([Peer(1), Peer(2)].allSatisfy { fixture.member($0)?.convergence == .current })
    #expect(effects.receipts.map(\.copies) == [2])
  }

  @Test func `an indirectly reachable member and a newcomer both count`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.responding = [Peer(1)]
    fixture.indirectlyReachable = [Peer(2)]
    fixture.join([Peer(9)])
    fixture.advance(by: .seconds(5))
    fixture.writeAndWait(for: .all, within: .seconds(1))

    fixture.receive(from: Peer(2).holding(fixture.node.stamp))
    let effects = fixture.advance(by: .milliseconds(100))

    #expect(effects.receipts.map(\.copies) == [4])
  }

  /// It takes 100 ms to ask all 400 peers once, and a member joins every 25 ms. So `joins` sets the time limit.
  @Test(arguments: [
    (goal: CopyGoal.majority, joins: 4),
    (goal: .all, joins: 8),
    (goal: .count(402), joins: 12),
  ])
  func `a wait ends although members join faster than all can be asked`(goal: CopyGoal, joins: Int) {
    var fixture = NodeFixture.preloaded(peers: 400) { $0.size = 401 }
    var effects = fixture.writeAndWait(for: goal, within: .seconds(2))

    for number in 0..<joins {
      effects += fixture.advance(by: .milliseconds(25))
      effects += fixture.join([Peer(500 + number)])
    }

    #expect(effects.receiptOutcomes == [.copied])
  }

  @Test func `the instant of maximum overlap agrees with a search of all instants`() {
    var generator = Generator(seed: 1)
    let instants = (0..<6).map { Instant(microseconds: $0) }
    for _ in 0..<1000 {
      let lifespans = (0..<generator.below(7)).map { _ in
        var lifespan = Lifespan(from: generator.pick(instants))
        lifespan.extend(to: generator.pick(instants))
        return lifespan
      }
      func overlap(at instant: Instant) -> Int { lifespans.count { $0.contains(instant) } }

      let found = Lifespan.instantOfMaximumOverlap(of: lifespans)
      #expect(overlap(at: found) == instants.map(overlap).max())
    }
  }

  @Test func `a client that times out learns how many members hold its write`() throws {
    var (receipts, fixture) = startWait(.majority, responding: 1, within: .milliseconds(500))
    #expect(receipts.isEmpty)

    receipts = fixture.advance(by: .milliseconds(500)).receipts
    let receipt = try #require(receipts.first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 2)
    #expect(receipt.needed == 3)
    #expect(receipt.behind.count == 3)
    #expect(receipt.waited == .milliseconds(500))
  }

  @Test func `a client that waits in vain holds up no other`() throws {
    var fixture = startWait(.count(9), responding: 4, within: .seconds(300)).fixture
    fixture.advance(by: .seconds(1))

    var effects = fixture.requestSet(6, waitFor: .all, within: .seconds(2), id: 2)
    effects += fixture.advance(by: .milliseconds(50))

    #expect(effects.receiptOutcomes.first == .copied)
  }

  @Test func `a client that is gone is forgotten`() {
    var (receipts, fixture) = startWait(.all, responding: 1, within: .seconds(300))
    #expect(receipts.isEmpty)

    receipts = fixture.handle(.copiesUnwanted(RequestID(1))).receipts
    #expect(receipts.count == 1)
    #expect(fixture.node.replica.copies.isEmpty)

    let effects = fixture.handle(.copiesUnwanted(RequestID(1)))
    #expect(effects.results.isEmpty)
  }

  @Test func `a node that is cut off reaches no majority, even after it declares the others dead`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }

    fixture.responding = []
    fixture.advance(by: .seconds(20))
    #expect(fixture.status.members.count { $0.status == .dead } == 4)

    var effects = fixture.writeAndWait(for: .majority, within: .seconds(1))
    #expect(effects.receipts.isEmpty)

    effects = fixture.advance(by: .seconds(1))
    let receipt = try #require(effects.receipts.first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 1)
    #expect(receipt.needed == 3)
  }

  @Test func `a thousand clients cost only one round of pings more than one`() {
    func pings(clients: UInt64) -> Int {
      var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
      fixture.responding = []
      var effects: [Effect] = []
      for client in 0..<clients {
        effects += fixture.writeAndWait(for: .all, within: .seconds(1), id: client)
      }
      effects += fixture.advance(by: .milliseconds(300))
      return effects.sent(.ping).count
    }
    let pingsForOne = pings(clients: 1)

    #expect((4..<200).contains(pingsForOne), "four pings a round, and at most one round every 8 ms")
    #expect(pings(clients: 1000) == pingsForOne + 4, "the first write has a round of its own")
  }

  /// A node with one peer, which is silent, and a client that waits for it.
  private func waiting(_ goal: CopyGoal, within time: Duration = .seconds(60)) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    fixture.writeAndWait(for: goal, within: time)
    return fixture
  }

  @Test func `a member's copy counts once it is on its disk`() {
    var fixture = waiting(.all)

    var effects = fixture.receive(from: Peer(1), holding: written, .storing)
    #expect(effects.receipts.isEmpty)

    effects = fixture.receive(from: Peer(1), holding: written, .stored)
    #expect(effects.receipts.first?.onDisk == 1)
  }

  @Test func `a disk that returns at a new address does not count twice`() throws {
    var fixture = waiting(.count(3), within: .milliseconds(100))

    var effects = fixture.receive(from: Peer(1), holding: written, .stored)
    effects += fixture.advance(by: .milliseconds(50))
    effects += fixture.join([Peer(9)], responding: false)
    effects += fixture.receive(from: Peer(9), holding: written, .stored)
    effects += fixture.advance(by: .milliseconds(50))

    let receipt = try #require(effects.receipts.first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 2)
    #expect(receipt.onDisk == 1)
  }

  /// The rate matters, because a client may wait for five minutes.
  @Test func `a member whose disk does not work is asked ten times a second, not a thousand times`() {
    var fixture = waiting(.all)
    var pingCount = 0

    for _ in 0..<10_000 {
      let pings = fixture.advance(by: .milliseconds(1)).sent(.ping, to: Peer(1).address)
      pingCount += pings.count
      for ping in pings { fixture.receive(.ack, from: Peer(1), holding: written, .storing, nonce: ping.message.nonce) }
    }

    #expect((100...160).contains(pingCount), "100 pings in ten seconds, plus the usual probes")
  }

  @Test(arguments: [CopyGoal.majority, .all, .count(2)])
  func `a member that does not vote is asked to store the write`(goal: CopyGoal) throws {
    var fixture = NodeFixture.settled(peers: 1) { $0.size = 2 }
    fixture.node.detector.probe.stop()
    fixture.responding = []

    let effects = fixture.writeAndWait(for: goal, within: .seconds(1))

    let ping = try #require(effects.sent(.ping).first)
    #expect(ping.message.wantsStoredCopy)
  }

  @Test(arguments: [true, false, nil]) func `a receipt round-trips through JSON`(isSuperseded: Bool?) throws {
    let receipt = Receipt(
      stamp: Stamp(generation: 3, value: -5), copies: 2, onDisk: 1, needed: 4, members: 5, behind: ["b"],
      waited: .microseconds(1500),
      isSuperseded: isSuperseded)

    #expect(try JSONDecoder().decode(Receipt.self, from: JSONEncoder().encode(receipt)) == receipt)
  }

  @Test func `in a stream of writes a disk that has a later stamp counts as a copy`() {
    var fixture = waiting(.all)
    for request: UInt64 in 3...10 { fixture.writeAndWait(for: .all, within: .seconds(1), id: request) }
    var message = Peer(1).holding(fixture.node.stamp, age: .known(.zero)).message(.gossip)
    message.sender.durability = .storing

    // The datagram does not say which value is on the disk, so the write's own generation is not enough.
    message.sender.storedGeneration = written.generation
    var effects = fixture.receive(message: message)
    #expect(effects.receipts.isEmpty)

    message.sender.storedGeneration = written.generation + 1
    effects = fixture.receive(message: message)
    #expect(effects.receipts.map(\.stamp) == [written])
  }

  /// The new process may have another disk, or a restored one.
  @Test func `a member's stored copy stops counting when the member restarts without it`() throws {
    var fixture = waiting(.count(9), within: .seconds(2))
    var peer = Peer(1)
    fixture.receive(from: peer, holding: written, .stored, rumours: [peer.record()])

    peer.incarnation += 1000
    fixture.receive(from: peer, holding: .initial, .stored, rumours: [peer.record()])
    let effects = fixture.advance(by: .seconds(3))

    let receipt = try #require(effects.receipts.first)
    #expect(receipt.copies == 1)
    #expect(receipt.onDisk == 0)
  }
}
