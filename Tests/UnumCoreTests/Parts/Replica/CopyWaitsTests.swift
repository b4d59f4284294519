// Clients that wait until other members hold their write: when they get their results, and what that costs.

import Foundation
import Testing

@testable import UnumCore

struct CopyWaitsTests {
  private func stamp(_ generation: UInt64, _ value: Int64) -> Stamp { Stamp(generation: generation, value: value) }

  private func receipts(_ effects: [Effect]) -> [Receipt] {
    effects.results.compactMap { if case .copied(let receipt) = $0 { receipt } else { nil } }
  }

  /// Writes, and waits for copies on a stage with four peers of which so many respond.
  private func write(
    _ goal: CopyGoal, responding: Int, for time: Duration = .seconds(2)
  ) -> (receipts: [Receipt], fixture: NodeFixture) {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
    fixture.responding = Array(fixture.responding.prefix(responding))
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var effects = fixture.handle(.copiesWanted(stamp(1, 5), goal, within: time, RequestID(2)))
    effects += fixture.advance(by: .milliseconds(100))
    return (receipts(effects), fixture)
  }

  @Test(arguments: [(CopyGoal.majority, 3), (.all, 5), (.count(2), 2), (.count(1), 1)])
  func `a client learns when enough members hold its write`(goal: CopyGoal, needed: Int) throws {
    let receipt = try #require(write(goal, responding: 4).receipts.first)
    #expect(receipt.outcome == .copied)
    #expect(receipt.needed == needed)
    #expect(receipt.copies >= needed)
    #expect(
      receipt.stamp == stamp(1, 5) && receipt.isSuperseded == false && receipt.members == 5 && receipt.onDisk == 0)
    #expect(receipt.waited < .milliseconds(20))
  }

  /// Two of four are no majority, or both sides of a partition would have one.
  @Test(arguments: [(1, 1, 1), (2, 2, 2), (3, 3, 2), (4, 2, 3), (5, 2, 3), (3, 4, 3), (1, 6, 4)])
  func `a majority is more than half of the size, or of the active members if they are more`(
    size: Int, active: Int, needed: Int
  ) throws {
    var fixture =
      active == 1 ? NodeFixture { $0.size = size } : NodeFixture.settled(peers: active - 1) { $0.size = size }
    fixture.advance(by: .seconds(2))
    fixture.responding = []
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var effects = fixture.handle(.copiesWanted(stamp(1, 5), .majority, within: .milliseconds(10), RequestID(2)))
    effects += fixture.advance(by: .milliseconds(20))
    let receipt = try #require(receipts(effects).first)
    #expect(receipt.members == max(size, active))
    #expect(receipt.needed == needed)
  }

  @Test func `a node reports that the size is too small when it is exceeded`() {
    var fixture = NodeFixture { $0.size = 3 }
    #expect(
      (1...4).map { fixture.join([Peer($0)]).reports.contains(.note(.sizeTooSmall(size: 3))) } == [
        false, false, true, false,
      ])
  }

  @Test func `without a size no majority is reached`() throws {
    var fixture = NodeFixture.settled(peers: 2)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    _ = fixture.handle(.copiesWanted(stamp(1, 5), .majority, within: .seconds(1), RequestID(2)))
    let receipt = try #require(receipts(fixture.advance(by: .seconds(1))).first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 3)
  }

  /// The next round would come 8 ms later, and unacknowledged pings have a limit.
  @Test func `a client that writes one value after another hardly waits, however many`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
    var slowest = Duration.zero
    for number in 1...200 as ClosedRange<UInt64> {
      _ = fixture.handle(.setRequested(5, RequestID(number)))
      var effects = fixture.handle(.copiesWanted(stamp(number, 5), .all, within: .seconds(2), RequestID(number)))
      while receipts(effects).isEmpty, effects.count < 10_000 { effects += fixture.advance(by: .milliseconds(1)) }
      slowest = max(slowest, try #require(receipts(effects).first).waited)
    }
    #expect(slowest <= .milliseconds(4))
  }

  @Test func `members that died or left are no copies, and are named if the size needs them`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 3 }
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    fixture.advance(by: .seconds(2))
    fixture.responding.removeLast(3)
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    fixture.advance(by: .seconds(30))
    for (goal, needed, missing) in [(CopyGoal.majority, 2, []), (.all, 3, ["p3", "p4", "p2"])]
      as [(CopyGoal, Int, [String])]
    {
      let effects = fixture.handle(.copiesWanted(stamp(1, 5), goal, within: .milliseconds(100), RequestID(2)))
      let receipt = try #require(receipts(effects + fixture.advance(by: .milliseconds(100))).first)
      #expect(receipt.copies == 2)
      #expect(receipt.needed == needed)
      #expect(receipt.behind == missing)
    }
  }

  @Test func `a wait for all names a dead member that ran beside its namesake`() throws {
    var fixture = NodeFixture.settled(peers: 2) { $0.size = 2 }
    var namesake = Peer(14, named: "p2")
    namesake.incarnation = Peer(2).incarnation + 1
    fixture.join([namesake])
    fixture.advance(by: .seconds(10))
    fixture.responding.removeAll { $0 == Peer(2) }
    fixture.advance(by: .seconds(30))
    #expect(fixture.member(Peer(2))?.status == .dead)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    let effects = fixture.handle(.copiesWanted(stamp(1, 5), .all, within: .seconds(1), RequestID(2)))
    let receipt = try #require(receipts(effects + fixture.advance(by: .milliseconds(100))).first)
    #expect(receipt.behind == ["p2"])
  }

  @Test func `a wait for all that succeeds names the dead, but not those that left or were replaced`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 2 }
    fixture.responding.removeLast(3)
    fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)])
    fixture.advance(by: .seconds(30))
    var successor = Peer(14, named: "p4")
    successor.incarnation = Peer(4).incarnation + 1
    fixture.join([successor])
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    let effects = fixture.handle(.copiesWanted(stamp(1, 5), .all, within: .seconds(1), RequestID(2)))
    let receipt = try #require(receipts(effects + fixture.advance(by: .milliseconds(100))).first)
    #expect(receipt.outcome == .copied)
    #expect(receipt.behind == ["p3"])
  }

  @Test func `a node that restarts at a new address does not count twice`() throws {
    var (_, fixture) = write(.majority, responding: 1, for: .milliseconds(300))
    fixture.responding = []
    var effects = fixture.join([Peer(9)])
    effects += fixture.handle(.copiesWanted(stamp(1, 5), .count(3), within: .milliseconds(100), RequestID(3)))
    let receipt = try #require(receipts(effects + fixture.advance(by: .milliseconds(100))).first)
    #expect(fixture.member(Peer(1))?.convergence == .current)
    #expect(fixture.member(Peer(9))?.convergence == .current)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 2)
  }

  @Test func `a join takes no copies away`() throws {
    var (_, fixture) = write(.all, responding: 3, for: .milliseconds(300))
    fixture.responding = []
    fixture.join([Peer(9)])
    #expect(receipts(fixture.advance(by: .milliseconds(200))).map(\.copies) == [4])
  }

  @Test func `a newcomer counts once the others have responded again`() {
    var (_, fixture) = write(.count(6), responding: 4)
    fixture.node.detector.probe.stop()
    fixture.join([Peer(9)])
    #expect(receipts(fixture.advance(by: .milliseconds(300))).map(\.copies) == [6])
  }

  @Test(arguments: [false, true])
  func `a node that restarts at another member's address does not count twice`(hasLeft: Bool) {
    var (_, fixture) = write(.majority, responding: 1, for: .milliseconds(300))
    if hasLeft { fixture.receive(from: Peer(2), rumours: [Peer(2).record(.left)]) }
    var restarted = Peer(2)
    restarted.incarnation += 1000
    fixture.responding = [restarted]
    let effects =
      fixture.receive(from: restarted, rumours: [restarted.record()]) + fixture.advance(by: .milliseconds(200))
    #expect([Peer(1), Peer(2)].allSatisfy { fixture.member($0)?.convergence == .current })
    #expect(receipts(effects).map(\.copies) == [2])
  }

  @Test func `a member that only helpers reach counts together with a newcomer`() {
    var fixture = NodeFixture.settled(peers: 2)
    fixture.indirectlyReachable = [fixture.responding.removeLast()]
    fixture.join([Peer(9)])
    fixture.advance(by: .seconds(5))
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    _ = fixture.handle(.copiesWanted(stamp(1, 5), .all, within: .seconds(1), RequestID(2)))
    var peer = Peer(2)
    peer.stamp = stamp(1, 5)
    fixture.receive(from: peer)
    #expect(receipts(fixture.advance(by: .milliseconds(100))).map(\.copies) == [4])
  }

  /// It takes 100 ms to ask all members once.
  @Test(arguments: [(CopyGoal.majority, 100), (.all, 200), (.count(402), 300)])
  func `a wait ends although members join faster than all can be asked`(goal: CopyGoal, milliseconds: Int) {
    var fixture = NodeFixture.preloaded(peers: 400) { $0.size = 401 }
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    var effects = fixture.handle(.copiesWanted(stamp(1, 5), goal, within: .seconds(2), RequestID(2)))
    for number in 0..<milliseconds / 25 {
      effects += fixture.advance(by: .milliseconds(25))
      effects += fixture.join([Peer(500 + number)])
    }
    #expect(receipts(effects).map(\.outcome) == [.copied])
  }

  @Test func `no instant is in more lifespans than the most shared one`() {
    var generator = Generator(seed: 1)
    let instants = (0..<6).map { Instant(microseconds: $0) }
    for _ in 0..<1000 {
      let lifespans = (0..<generator.below(7)).map { _ in
        var lifespan = Lifespan(from: generator.pick(instants))
        lifespan.extend(to: generator.pick(instants))
        return lifespan
      }
      let sharing = { (instant: Instant) in lifespans.count { $0.contains(instant) } }
      #expect(sharing(Lifespan.instantOfMaximumOverlap(of: lifespans)) == instants.map(sharing).max())
    }
  }

  @Test func `a client that times out learns how many members hold its write`() throws {
    var (receipts, fixture) = write(.majority, responding: 1, for: .milliseconds(500))
    #expect(receipts.isEmpty)
    receipts = self.receipts(fixture.advance(by: .milliseconds(500)))
    let receipt = try #require(receipts.first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 2)
    #expect(receipt.needed == 3)
    #expect(receipt.behind.count == 3)
    #expect(receipt.waited == .milliseconds(500))
  }

  @Test func `a client that waits in vain holds up no other`() throws {
    var (_, fixture) = write(.count(9), responding: 4, for: .seconds(300))
    fixture.advance(by: .seconds(1))
    _ = fixture.handle(.setRequested(6, RequestID(3)))
    var effects = fixture.handle(.copiesWanted(stamp(2, 6), .all, within: .seconds(2), RequestID(4)))
    effects += fixture.advance(by: .milliseconds(50))
    #expect(try #require(receipts(effects).first).outcome == .copied)
  }

  @Test func `a client that is gone is forgotten`() {
    var (receipts, fixture) = write(.all, responding: 1, for: .seconds(300))
    #expect(receipts.isEmpty)
    receipts = self.receipts(fixture.handle(.copiesUnwanted(RequestID(2))))
    #expect(receipts.count == 1)
    #expect(fixture.node.replica.copies.isEmpty)
    #expect(fixture.handle(.copiesUnwanted(RequestID(2))).results.isEmpty)
  }

  @Test func `a node that is cut off is no majority, even after it declares the others dead`() throws {
    var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
    fixture.responding = []
    fixture.advance(by: .seconds(20))
    #expect(fixture.status.members.count { $0.status == .dead } == 4)
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    let effects = fixture.handle(.copiesWanted(stamp(1, 5), .majority, within: .seconds(1), RequestID(2)))
    #expect(receipts(effects).isEmpty)
    let receipt = try #require(receipts(fixture.advance(by: .seconds(1))).first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 1)
    #expect(receipt.needed == 3)
  }

  @Test func `a thousand clients cost as many pings as one`() {
    func pings(_ clients: Int) -> Int {
      var fixture = NodeFixture.settled(peers: 4) { $0.size = 5 }
      fixture.responding = []
      _ = fixture.handle(.setRequested(5, RequestID(1)))
      var effects: [Effect] = []
      for client in 0..<clients {
        effects += fixture.handle(.copiesWanted(stamp(1, 5), .all, within: .seconds(1), RequestID(UInt64(client + 2))))
      }
      effects += fixture.advance(by: .milliseconds(300))
      return effects.sent.count { $0.message.body.kind == .ping }
    }
    let one = pings(1)
    #expect(one >= 4)
    #expect(one < 200)
    #expect(pings(1000) == one)
  }

  @Test func `the number of waiting clients is limited`() {
    var fixture = NodeFixture.settled(peers: 1) { $0.maximumCopyWaits = 1 }
    fixture.responding = []
    #expect(fixture.handle(.copiesWanted(stamp(9, 5), .all, within: .seconds(1), RequestID(1))).results.isEmpty)
    #expect(
      fixture.handle(.copiesWanted(stamp(9, 5), .all, within: .seconds(1), RequestID(2))).results == [.overloaded])
  }

  /// A node with one peer, which is silent, and a client that waits for it.
  private func waiting(_ goal: CopyGoal, within time: Duration = .seconds(60)) -> NodeFixture {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    _ = fixture.handle(.setRequested(5, RequestID(1)))
    _ = fixture.handle(.copiesWanted(stamp(1, 5), goal, within: time, RequestID(2)))
    return fixture
  }

  @Test func `a member's copy counts once it is on its disk`() throws {
    var fixture = waiting(.all)
    var peer = Peer(1)
    peer.stamp = stamp(1, 5)
    var message = peer.message(.gossip)
    message.sender.durability = .storing
    let early = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
    #expect(receipts(early).isEmpty)
    message.sender.durability = .stored
    let late = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
    #expect(try #require(receipts(late).first).onDisk == 1)
  }

  @Test func `a disk that returns at a new address does not count twice`() throws {
    var fixture = waiting(.count(3), within: .milliseconds(100))
    var effects: [Effect] = []
    for var peer in [Peer(1), Peer(9)] {
      if fixture.member(peer) == nil { effects += fixture.join([peer], responding: false) }
      peer.stamp = stamp(1, 5)
      var message = peer.message(.gossip)
      message.sender.durability = .stored
      effects += fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
      effects += fixture.advance(by: .milliseconds(50))
    }
    let receipt = try #require(receipts(effects).first)
    #expect(receipt.outcome == .tooFewCopies)
    #expect(receipt.copies == 2)
    #expect(receipt.onDisk == 1)
  }

  /// A client may wait for five minutes.
  @Test func `a member whose disk does not work is asked ten times a second, not a thousand times`() {
    var fixture = waiting(.all)
    var peer = Peer(1)
    peer.stamp = stamp(1, 5)
    var pings = 0
    for _ in 0..<10_000 {
      for ping in fixture.advance(by: .milliseconds(1)).sent(.ping, to: peer.address) {
        pings += 1
        var message = peer.message(.ack, nonce: ping.message.nonce)
        message.sender.durability = .storing
        _ = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
      }
    }
    // And the usual probes.
    #expect((100...160).contains(pings))
  }

  @Test func `members that are storing are asked again after a usual sync, as soon as the rate of pings allows`() {
    for (members, wait) in [(1, 2), (20, 5)] {
      var fixture = NodeFixture.settled(peers: members)
      fixture.node.detector.probe.stop()
      fixture.responding = []
      var effects = fixture.handle(.setRequested(5, RequestID(1)))
      effects += fixture.handle(.copiesWanted(stamp(1, 5), .all, within: .seconds(1), RequestID(2)))
      while effects.sent(.ping).isEmpty { effects = fixture.advance(by: .milliseconds(1)) }
      var message = Peer(1).message(.gossip)
      (message.stamp, message.sender.durability) = (stamp(1, 5), .storing)
      _ = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: Peer(1).address))
      #expect(fixture.timeline(.milliseconds(9)).first { ![$0.effect].sent(.ping).isEmpty }?.at == wait)
    }
  }

  @Test(arguments: [true, false, nil]) func `a receipt is read as it was written`(isSuperseded: Bool?) throws {
    let receipt = Receipt(
      stamp: stamp(3, -5), copies: 2, onDisk: 1, needed: 4, members: 5, behind: ["b"], waited: .microseconds(1500),
      isSuperseded: isSuperseded)
    #expect(try JSONDecoder().decode(Receipt.self, from: JSONEncoder().encode(receipt)) == receipt)
  }

  @Test func `in a stream of writes a disk that has a later stamp counts as a copy`() throws {
    var fixture = waiting(.all)
    var peer = Peer(1)
    for request in 2...9 as ClosedRange<UInt64> { _ = fixture.handle(.setRequested(5, RequestID(request + 1))) }
    peer.stamp = stamp(9, 5)
    var message = peer.message(.gossip)
    message.sender.durability = .storing
    for (generation, isEnough) in [(1, false), (2, true)] as [(UInt64, Bool)] {
      message.sender.stored = .init(generation: generation, hash: Lineage.hash(of: stamp(generation, 5)))
      let effects = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
      #expect(receipts(effects).isEmpty != isEnough, "\(generation)")
    }
  }

  /// It has another disk, or the same with less on it.
  @Test func `what was on the disk of a member's former process does not count for the next`() throws {
    var fixture = waiting(.count(9), within: .seconds(2))
    for (incarnation, generation) in [(0, 1), (1000, 0)] as [(UInt64, UInt64)] {
      var peer = Peer(1)
      peer.incarnation += incarnation
      peer.stamp = generation == 0 ? .initial : stamp(1, 5)
      var message = peer.message(.gossip, rumours: [peer.record()])
      message.sender.durability = .stored
      _ = fixture.handle(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: peer.address))
    }
    let receipt = try #require(receipts(fixture.advance(by: .seconds(3))).first)
    #expect(receipt.copies == 1)
    #expect(receipt.onDisk == 0)
  }
}
