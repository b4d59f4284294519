// Clients that wait until other members hold their write: when they are answered, and what that costs.

import Testing

@testable import Gossip

@Suite struct CopyWaitsTests {
  private func stamp(_ generation: UInt64, _ value: Int64) -> Stamp { Stamp(generation: generation, value: value) }

  private func receipts(_ effects: [Effect]) -> [Receipt] {
    effects.answers.compactMap { if case .copied(let receipt) = $0 { receipt } else { nil } }
  }

  /// Writes, and waits for copies on a stage with four peers of which so many answer.
  private func write(
    _ goal: CopyGoal, answering: Int, for time: Duration = .seconds(2)
  ) -> (receipts: [Receipt], stage: Stage) {
    var stage = Stage.settled(4)
    stage.answering = Array(stage.answering.prefix(answering))
    _ = stage.handle(.setRequested(5, RequestID(1)))
    var effects = stage.handle(.copiesWanted(stamp(1, 5), goal, within: time, RequestID(2)))
    effects += stage.pass(.milliseconds(100))
    return (receipts(effects), stage)
  }

  @Test(arguments: [(CopyGoal.majority, 3), (.all, 5), (.count(2), 2), (.count(1), 1)])
  func `a client learns when enough members hold its write`(goal: CopyGoal, needed: Int) throws {
    let receipt = try #require(write(goal, answering: 4).receipts.first)
    #expect(receipt.outcome == .copied && receipt.needed == needed && receipt.copies >= needed)
    #expect(
      receipt.stamp == stamp(1, 5) && receipt.isSuperseded == false && receipt.members == 5 && receipt.onDisk == 0)
    #expect(receipt.waited < .milliseconds(20))
  }

  /// Two of four are no majority, or both sides of a partition would have one.
  @Test(arguments: 1...6) func `a majority is more than half of all`(members: Int) throws {
    var stage = members == 1 ? Stage() : Stage.settled(members - 1)
    stage.answering = []
    _ = stage.handle(.setRequested(5, RequestID(1)))
    var effects = stage.handle(.copiesWanted(stamp(1, 5), .majority, within: .milliseconds(10), RequestID(2)))
    effects += stage.pass(.milliseconds(20))
    let receipt = try #require(receipts(effects).first)
    #expect(receipt.members == members && 2 * receipt.needed > members && 2 * (receipt.needed - 1) <= members)
  }

  /// The next round would come 8 ms later, and unanswered pings have a limit.
  @Test func `a client that writes one value after another hardly waits, however many`() throws {
    var stage = Stage.settled(4)
    var slowest = Duration.zero
    for number in 1...200 as ClosedRange<UInt64> {
      _ = stage.handle(.setRequested(5, RequestID(number)))
      var effects = stage.handle(.copiesWanted(stamp(number, 5), .all, within: .seconds(2), RequestID(number)))
      while receipts(effects).isEmpty, effects.count < 10_000 { effects += stage.pass(.milliseconds(1)) }
      slowest = max(slowest, try #require(receipts(effects).first).waited)
    }
    #expect(slowest <= .milliseconds(4))
  }

  /// A client that times out wants to know which members were missing.
  @Test func `dead members are named if they count`() throws {
    var stage = Stage.settled(3)
    stage.answering = [Peer(1), Peer(2)]
    _ = stage.pass(.seconds(30))
    #expect(stage.member(Peer(3))?.status == .dead)
    _ = stage.handle(.setRequested(5, RequestID(1)))
    for (goal, names) in [(CopyGoal.majority, ["p3"]), (.all, [])] {
      let effects = stage.handle(.copiesWanted(stamp(1, 5), goal, within: .seconds(2), RequestID(2)))
      let receipt = try #require(receipts(effects + stage.pass(.milliseconds(100))).first)
      #expect(receipt.outcome == .copied && receipt.behind == names, "\(receipt)")
    }
  }

  @Test func `a client that times out learns how many members hold its write`() throws {
    var (receipts, stage) = write(.majority, answering: 1, for: .milliseconds(500))
    #expect(receipts.isEmpty)
    receipts = self.receipts(stage.pass(.milliseconds(500)))
    let receipt = try #require(receipts.first)
    #expect(receipt.outcome == .tooFewCopies && receipt.copies == 2 && receipt.needed == 3 && receipt.behind.count == 3)
    #expect(receipt.waited == .milliseconds(500))
  }

  @Test func `a client that waits in vain holds up no other`() throws {
    var (_, stage) = write(.count(9), answering: 4, for: .seconds(300))
    stage.pass(.seconds(1))
    _ = stage.handle(.setRequested(6, RequestID(3)))
    var effects = stage.handle(.copiesWanted(stamp(2, 6), .all, within: .seconds(2), RequestID(4)))
    effects += stage.pass(.milliseconds(50))
    #expect(try #require(receipts(effects).first).outcome == .copied)
  }

  @Test func `a receipt does not call a write kept when its fate is unknown`() throws {
    var (_, stage) = write(.count(9), answering: 4, for: .seconds(1))
    // The original program says nothing of what came before.
    _ = stage.handle(.notified(stamp(100, 9), by: "it", RequestID(3)))
    _ = stage.handle(.setRequested(6, RequestID(4)))
    let receipt = try #require(receipts(stage.pass(.seconds(1))).first)
    #expect(receipt.stamp == stamp(1, 5) && receipt.isSuperseded == nil)
  }

  @Test func `a client that is gone is forgotten`() {
    var (receipts, stage) = write(.all, answering: 1, for: .seconds(300))
    #expect(receipts.isEmpty)
    receipts = self.receipts(stage.handle(.copiesUnwanted(RequestID(2))))
    #expect(receipts.count == 1 && stage.node.copies.isEmpty)
    #expect(stage.handle(.copiesUnwanted(RequestID(2))).answers.isEmpty)
  }

  @Test func `a node that is cut off is no majority, even after it declares the others dead`() throws {
    var stage = Stage.settled(4)
    stage.answering = []
    stage.pass(.seconds(20))
    #expect(stage.status.members.count { $0.status == .dead } == 4)
    _ = stage.handle(.setRequested(5, RequestID(1)))
    let effects = stage.handle(.copiesWanted(stamp(1, 5), .majority, within: .seconds(1), RequestID(2)))
    #expect(receipts(effects).isEmpty)
    let receipt = try #require(receipts(stage.pass(.seconds(1))).first)
    #expect(receipt.outcome == .tooFewCopies && receipt.copies == 1 && receipt.needed == 3)
  }

  @Test func `a thousand clients cost as many pings as one`() {
    func pings(_ clients: Int) -> Int {
      var stage = Stage.settled(4)
      stage.answering = []
      _ = stage.handle(.setRequested(5, RequestID(1)))
      var effects: [Effect] = []
      for client in 0..<clients {
        effects += stage.handle(.copiesWanted(stamp(1, 5), .all, within: .seconds(1), RequestID(UInt64(client + 2))))
      }
      effects += stage.pass(.milliseconds(300))
      return effects.sent.count { $0.message.body.kind == .ping }
    }
    let one = pings(1)
    #expect(one >= 4 && one < 200 && pings(1000) == one)
  }

  @Test func `the number of waiting clients is limited`() {
    var stage = Stage.settled(1) { $0.maximumCopyWaits = 1 }
    stage.answering = []
    #expect(stage.handle(.copiesWanted(stamp(9, 5), .all, within: .seconds(1), RequestID(1))).answers.isEmpty)
    #expect(stage.handle(.copiesWanted(stamp(9, 5), .all, within: .seconds(1), RequestID(2))).answers == [.overloaded])
  }

  /// A node with one peer, which is silent, and a client that waits for it.
  private func waiting(_ goal: CopyGoal, within time: Duration = .seconds(60)) -> Stage {
    var stage = Stage.settled(1)
    stage.answering = []
    _ = stage.handle(.setRequested(5, RequestID(1)))
    _ = stage.handle(.copiesWanted(stamp(1, 5), goal, within: time, RequestID(2)))
    return stage
  }

  @Test func `a member's copy counts once it is on its disk`() throws {
    var stage = waiting(.all)
    var peer = Peer(1)
    peer.stamp = stamp(1, 5)
    var message = peer.message(.gossip)
    message.sender.durability = .storing
    let early = stage.handle(.received(Wire.encode(message, cluster: Stage.cluster), from: peer.address))
    #expect(receipts(early).isEmpty)
    message.sender.durability = .stored
    let late = stage.handle(.received(Wire.encode(message, cluster: Stage.cluster), from: peer.address))
    #expect(try #require(receipts(late).first).onDisk == 1)
  }

  /// A client may wait for five minutes.
  @Test func `a member whose disk does not work is asked ten times a second, not a thousand times`() {
    var stage = waiting(.all)
    var peer = Peer(1)
    peer.stamp = stamp(1, 5)
    var pings = 0
    for _ in 0..<10_000 {
      for ping in stage.pass(.milliseconds(1)).sent(.ping, to: peer.address) {
        pings += 1
        var message = peer.message(.ack, nonce: ping.message.nonce)
        message.sender.durability = .storing
        _ = stage.handle(.received(Wire.encode(message, cluster: Stage.cluster), from: peer.address))
      }
    }
    // And the usual probes.
    #expect((100...160).contains(pings))
  }

  @Test func `in a stream of writes a disk that has a later stamp counts as a copy`() throws {
    var stage = waiting(.all)
    var peer = Peer(1)
    peer.stamp = stamp(9, 5)
    var message = peer.message(.gossip)
    message.sender.durability = .storing
    for (generation, isEnough) in [(1, false), (2, true)] as [(UInt64, Bool)] {
      message.sender.storedGeneration = generation
      let effects = stage.handle(.received(Wire.encode(message, cluster: Stage.cluster), from: peer.address))
      #expect(receipts(effects).isEmpty != isEnough, "\(generation)")
    }
  }

  /// It has another disk, or the same with less on it.
  @Test func `what was on the disk of a member's former process does not count for the next`() throws {
    var stage = waiting(.count(9), within: .seconds(2))
    for (incarnation, generation) in [(0, 1), (1000, 0)] as [(UInt64, UInt64)] {
      var peer = Peer(1)
      peer.incarnation += incarnation
      peer.stamp = generation == 0 ? .initial : stamp(1, 5)
      var message = peer.message(.gossip, rumours: [peer.record()])
      message.sender.durability = .stored
      _ = stage.handle(.received(Wire.encode(message, cluster: Stage.cluster), from: peer.address))
    }
    let receipt = try #require(receipts(stage.pass(.seconds(3))).first)
    #expect(receipt.copies == 1 && receipt.onDisk == 0)
  }

  @Test func `a dead seed that is still listed counts once in a majority`() throws {
    var stage = Stage.settled(2) { $0.seeds = ["a"] }
    _ = stage.handle(.resolved(seed: 0, [Peer(1).address], failure: nil))
    stage.answering.removeAll { $0 == Peer(1) }
    stage.pass(.seconds(10))
    #expect(stage.member(Peer(1))?.status == .dead)
    _ = stage.handle(.setRequested(5, RequestID(1)))
    var effects = stage.handle(.copiesWanted(stamp(1, 5), .majority, within: .seconds(1), RequestID(2)))
    effects += stage.pass(.milliseconds(100))
    let receipt = try #require(receipts(effects).first)
    #expect(receipt.outcome == .copied && receipt.members == 3)
  }

  /// What a client learns of its write on a node that is alone, and whose two seeds are silent.
  private func receiptOfOneAlone(lastSeen: [LastSeen] = []) throws -> Receipt {
    var stage = Stage(lastSeen: lastSeen) { $0.seeds = ["a", "b"] }
    for (seed, peer) in [Peer(1), Peer(2)].enumerated() {
      _ = stage.handle(.resolved(seed: seed, [peer.address], failure: nil))
    }
    stage.pass(.seconds(5))
    _ = stage.handle(.setRequested(5, RequestID(1)))
    var effects = stage.handle(.copiesWanted(stamp(1, 5), .majority, within: .seconds(1), RequestID(2)))
    effects += stage.pass(.seconds(1))
    return try #require(receipts(effects).first)
  }

  /// It is both a seed and a lost member, but only one node.
  @Test func `a lost seed counts once in a majority`() throws {
    for lost in [nil, Stage.wall - 7_200_000_000, Stage.wall] {
      let receipt = try receiptOfOneAlone(lastSeen: [LastSeen(address: Peer(2).address, lost: lost)])
      #expect(receipt.members == 3, "\(lost ?? 0)")
    }
  }

  @Test func `a member that was lost before this node restarted counts in a majority for an hour in all`() throws {
    for (lost, members) in [(Stage.wall - 7_200_000_000, 3), (Stage.wall, 4)] {
      let receipt = try receiptOfOneAlone(lastSeen: [LastSeen(address: Peer(3).address, lost: lost)])
      #expect(receipt.members == members)
    }
  }

  /// With less, a liar could make a node a majority by itself. With more, nodes that were replaced would count too.
  @Test func `members that left count in a majority for a minute`() throws {
    for (seconds, members) in [(50, 5), (70, 2)] as [(Int64, Int)] {
      var stage = Stage.settled(4)
      for peer in stage.answering.dropFirst() { stage.receive(from: peer, rumours: [peer.record(.left)]) }
      stage.answering.removeLast(3)
      stage.pass(.seconds(seconds))
      _ = stage.handle(.setRequested(5, RequestID(1)))
      var effects = stage.handle(.copiesWanted(stamp(1, 5), .majority, within: .seconds(1), RequestID(2)))
      effects += stage.pass(.seconds(1))
      #expect(try #require(receipts(effects).first).members == members)
    }
  }

  @Test func `a node whose seeds are silent is no majority`() throws {
    let receipt = try receiptOfOneAlone()
    #expect(receipt.outcome == .tooFewCopies && receipt.copies == 1 && receipt.members == 3)
  }

  // MARK: Without a node

  private var generator = Generator(seed: 1)

  /// The receipts of clients that wait for a stamp, when this many of five peers hold it.
  private mutating func receipts(_ holders: Int, _ goals: [CopyGoal], after time: Duration = .zero) -> [Receipt] {
    var waits = CopyWaits()
    let stamp = Stamp(generation: 3, value: 7)
    for (index, goal) in goals.enumerated() {
      let hasRoom = waits.add(RequestID(UInt64(index)), for: stamp, goal, within: .seconds(2), at: start, limit: 10)
      #expect(hasRoom)
    }
    var context = Context.withPeers(5, at: time)
    for number in 1..<(holders + 1) {
      guard let index = context.members.index(of: Peer(number).address) else { continue }
      context.members.observe(at: index) { $0.showed(stamp) }
    }
    var outbox = Outbox()
    waits.advance(Register(Write(stamp), at: start), onOwnDisk: nil, context, using: &generator, into: &outbox)
    // One round of pings for all clients, to those that are behind.
    #expect(outbox.sent.count == (waits.isEmpty ? 0 : 5 - holders))
    return outbox.emitted.compactMap { effect in
      if case .answer(_, .copied(let receipt)) = effect { receipt } else { nil }
    }
  }

  @Test mutating func `clients that wait for copies are answered as soon as enough members hold the stamp`() {
    // The node itself holds it, too.
    let (one, three, five) = (
      receipts(1, [.majority, .all, .count(2)]), receipts(3, [.majority, .all]), receipts(5, [.majority, .all])
    )
    #expect(one.map(\.copies) == [2])
    #expect(three.map(\.needed) == [4])
    #expect(five.map(\.needed) == [4, 6])
    let late = receipts(1, [.all], after: .seconds(2))
    #expect(late.map(\.copies) == [2] && late.first?.behind == ["p2", "p3", "p4", "p5"])
  }
}
