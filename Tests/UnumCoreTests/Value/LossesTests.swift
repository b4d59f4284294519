// When a contested write is declared lost: the rule by itself, the roll call, and both in a node.

import Testing

@testable import UnumCore

@Suite struct LossesTests {
  private func time(_ milliseconds: Int64) -> Instant { Instant(microseconds: milliseconds * 1000) }

  /// Writes of the value 1 that were made at 10 s, and gave way to 2 at 11 s.
  private func contested(_ count: Int = 1) -> Register {
    var register = Register(at: time(0))
    for number in 0..<count {
      _ = register.set(1, ceiling: .max, at: time(10_000))
      let winner = Stamp(generation: register.stamp.generation, value: 2)
      _ = register.merge(winner, register.lineage, at: time(11_000), wall: UInt64(number))
    }
    return register
  }

  private func evidence(agreed: Int64? = 12_000, expiry: Int64 = 0) -> Losses.Evidence {
    Losses.Evidence(agreedSince: agreed.map(time), expiry: time(expiry))
  }

  @Test(arguments: [(nil, 0), (11_999, 0), (12_000, 1)] as [(Int64?, Int)])
  func `a write is lost when all members have agreed, a second after it gave way`(agreed: Int64?, lost: Int) {
    var register = contested()
    #expect(register.judge(by: evidence(agreed: agreed), stored: nil).lost.count == lost)
    #expect(register.ownWrites.losses.lost == lost && register.ownWrites.losses.contested == 1 - lost)
    #expect(register.ancestry.contains(Stamp(generation: 1, value: 1)) == false)
  }

  @Test func `a write that waits for the disk is not lost, because it may still be refused`() {
    var register = contested(2)
    #expect(register.judge(by: evidence(), stored: Stamp(generation: 1, value: 1)).lost.count == 1)
    _ = register.withdraw([Stamp(generation: 2, value: 1)], at: Now(monotonic: time(13_000), wall: 1))
    #expect(register.ownWrites.losses.contested == 0 && register.ownWrites.losses.restored == 0)
  }

  @Test func `a write that stays contested for too long is unknown`() {
    var register = contested()
    #expect(register.judge(by: evidence(agreed: nil, expiry: 11_000), stored: nil).unknown == 0)
    #expect(register.judge(by: evidence(agreed: nil, expiry: 11_001), stored: nil).unknown == 1)
    #expect(register.ownWrites.unknown == 1 && register.ownWrites.losses.contested == 0)
  }

  @Test func `a lost write stays lost when later stamps come from beyond the lineage's reach`() {
    var register = contested()
    _ = register.judge(by: evidence(), stored: nil)
    _ = register.merge(Stamp(generation: 50, value: 0), at: time(13_000), wall: 1)
    #expect(
      register.ownWrites.losses.lost == 1 && register.ownWrites.losses.restored == 0 && register.ownWrites.unknown == 0)
  }

  @Test func `a lost write that an outsider brings back is counted as restored`() {
    var register = contested()
    _ = register.judge(by: evidence(), stored: nil)
    let brought = Write.initial.next(1).next(5)
    _ = register.merge(brought.stamp, brought.lineage, at: time(13_000), wall: 1)
    #expect(register.ownWrites.losses.restored == 1 && register.ownWrites.losses.recent.isEmpty)
  }

  @Test func `memory is bounded: the oldest writes are unknown, and the last seventeen losses keep their names`() {
    var register = contested(2050)
    #expect(register.ownWrites.losses.contested == 1794 && register.ownWrites.unknown == 256)
    _ = register.judge(by: evidence(), stored: nil)
    #expect(register.ownWrites.losses.lost == 1794)
    #expect(register.ownWrites.losses.recent.map(\.noticed) == Array(2033..<2050))
  }

  @Test func `a later fork that reaches further back hides no contested write`() {
    var losses = Losses()
    let stamps = [5, 3].map { Stamp(generation: $0, value: 1) }
    for stamp in stamps {
      _ = losses.contest(
        Losses.Entry(loss: LostWrite(write: Write(stamp), winner: stamp, noticed: 1), replaced: time(1)))
    }
    let later = Write(Stamp(generation: 13, value: 1))
    #expect(losses.withinReach(of: later).map(\.loss.write.stamp) == stamps)
  }

  @Test func `withdrawing a contested write leaves the count of older ones alone`() {
    var register = Register(at: time(0))
    for _ in 0..<30 { _ = register.set(1, ceiling: .max, at: time(0)) }
    let last = register.stamp
    _ = register.merge(Stamp(generation: 30, value: 2), register.lineage, at: time(0), wall: 1)
    _ = register.withdraw([last], at: Now(monotonic: time(0), wall: 1))
    _ = register.merge(Stamp(generation: 99, value: 2), at: time(0), wall: 1)
    #expect(register.ownWrites.unknown == 29)
  }

  @Test func `a node counts a loss only after its disk has confirmed the write`() {
    var stage = Stage { $0.hasDisk = true }
    stage.pass(.seconds(3))
    _ = stage.handle(.setRequested(5, RequestID(1)))
    _ = stage.handle(.notified(Stamp(generation: 1, value: 9), by: "it", RequestID(2)))
    stage.pass(.seconds(5))
    #expect(stage.status.lostWrites == 0)
    _ = stage.handle(.stored)
    stage.pass(.seconds(2))
    #expect(stage.status.lostWrites == 1)
  }

  // MARK: The roll call

  @Test func `further contested writes do not postpone the roll call`() {
    var call = RollCall()
    for milliseconds in [0, 500, 900] as [Int64] { call.start(at: time(milliseconds)) }
    #expect(call.deadline == time(1000))
  }

  @Test func `a roll call ends when each active member has shown our stamp, with its disk up to date`() {
    let context = Stage.settled(2).node.context
    var call = RollCall()
    for peer in [Peer(1), Peer(2)] { call.heard(peer.message(.gossip), holding: .initial) }
    #expect(call.advance(holding: .initial, missesMembers: false, context).agreedSince == nil, "it had not begun")
    var storing = Peer(1).message(.gossip)
    storing.sender.durability = .storing
    call.heard(storing, holding: .initial)
    call.heard(Peer(1).message(.gossip), holding: Write(Stamp(generation: 1, value: 1)))
    call.heard(Peer(2).message(.gossip), holding: .initial)
    #expect(call.advance(holding: .initial, missesMembers: false, context).agreedSince == nil)
    call.heard(Peer(1).message(.gossip), holding: .initial)
    #expect(call.advance(holding: .initial, missesMembers: true, context).agreedSince == nil)
    let evidence = call.advance(holding: .initial, missesMembers: false, context)
    #expect(evidence.agreedSince == context.time)
    #expect(context.time - evidence.expiry == .milliseconds(63_200))
    #expect(
      call.advance(holding: .initial, missesMembers: false, context).agreedSince == nil,
      "the next one starts from nothing")
  }

  @Test(arguments: [(1, nil, false), (2, nil, true), (4, 2, false), (4, 3, true)] as [(Int, UInt64?, Bool)])
  func `in a stream a member and its disk may lag, but not behind the start of the roll call`(
    shown: Int, stored: UInt64?, isPresent: Bool
  ) {
    let (context, writes) = (
      Stage.settled(1).node.context, Array(sequence(first: Write.initial) { $0.next(1) }.prefix(6))
    )
    var (call, message) = (RollCall(), Peer(1).message(.gossip))
    _ = call.advance(holding: writes[2].stamp, missesMembers: false, context)
    message.stamp = writes[shown].stamp
    if stored != nil { (message.sender.durability, message.sender.storedGeneration) = (.storing, stored) }
    call.heard(message, holding: writes[5])
    #expect((call.advance(holding: writes[5].stamp, missesMembers: false, context).agreedSince != nil) == isPresent)
  }

  @Test(arguments: [Durability.stored, .storing])
  func `a member that left is missing only if its disk was behind`(durability: Durability) {
    var (stage, call) = (Stage.settled(1), RollCall())
    var message = Peer(1).message(.gossip, rumours: [Peer(1).record(.left)])
    message.sender.durability = durability
    _ = stage.handle(.received(Wire.encode(message, cluster: Stage.cluster), from: Peer(1).address))
    _ = call.advance(holding: .initial, missesMembers: false, stage.node.context)
    let evidence = call.advance(holding: .initial, missesMembers: false, stage.node.context)
    #expect((evidence.agreedSince == nil) == (durability == .storing))
  }

  @Test func `a roll call starts over when a member arrives`() {
    var call = RollCall()
    _ = call.advance(holding: .initial, missesMembers: false, Stage.settled(1).node.context)
    for isComplete in [false, true] {
      for peer in [Peer(1), Peer(2)] { call.heard(peer.message(.gossip), holding: .initial) }
      let evidence = call.advance(holding: .initial, missesMembers: false, Stage.settled(2).node.context)
      #expect((evidence.agreedSince != nil) == isComplete)
    }
  }

  // MARK: In a cluster

  private func cluster() -> Harness {
    var harness = Harness()
    harness.start("a")
    for name in ["b", "c"] { harness.start(name, seeds: ["a"]) }
    harness.run(.seconds(3))
    return harness
  }

  @Test func `a loss is counted while a stream goes on, and a node that leaves earlier calls it unknown`() {
    var harness = cluster()
    harness.set("a", 5)
    harness.set("b", 9)
    harness.run(.milliseconds(10))
    var leaving = harness
    leaving.handle("a", .leaveRequested)
    #expect(leaving.status(on: "a").unknownWrites == 1)
    for value in 0..<5000 as Range<Int64> {
      harness.set("a", value)
      harness.run(.milliseconds(1))
    }
    #expect(harness.status(on: "a").lostWrites == 1)
  }

  @Test func `a write that a member carries into a partition is never counted as lost`() {
    var harness = cluster()
    harness.link(["b"], ["a", "c"], isCut: true)
    harness.set("a", 5)
    harness.set("b", 9)
    harness.run(.milliseconds(5))
    harness.link(["c"], ["a"], isCut: true)
    harness.link(["b"], ["a"], isCut: false)
    harness.set("c", 6)
    harness.run(.seconds(30))
    #expect(harness.status(on: "a").contestedWrites == 1)
    harness.link(["c"], ["a", "b"], isCut: false)
    harness.run(.seconds(30))
    let status = harness.status(on: "a")
    #expect(
      status.stamp.value == 6 && status.contestedWrites == 0 && status.lostWrites == 0 && status.unknownWrites == 0)
  }

  /// It may still hear us, though we do not hear it. That once made a node count a loss, and take it back.
  @Test(arguments: [.seconds(5), Settings().tombstoneLifetime + .seconds(20)] as [Duration])
  func `while a member is dead or forgotten, a contested write ends as unknown`(absence: Duration) {
    var harness = cluster()
    harness.crash("c")
    harness.run(absence)
    harness.set("a", 5)
    harness.set("b", 9)
    harness.run(.seconds(65))
    let status = harness.status(on: "a")
    #expect(status.lostWrites == 0 && status.unknownWrites == 1)
    #expect(harness["a"].rollCall == RollCall())
  }
}
