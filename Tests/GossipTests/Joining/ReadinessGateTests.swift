import Testing

@testable import Gossip

@Suite struct ReadinessGateTests {
  private static let seed = Peer(1)

  /// A node whose only seed is peer 1, or that has none.
  private static func stage(seeds: Int) -> Stage { Stage { $0.seeds = (0..<seeds).map { "seed\($0)" } } }

  private static func readiness(_ effects: [Effect]) -> [Readiness] {
    effects.reports.compactMap { if case .ready(let readiness) = $0 { readiness } else { nil } }
  }

  @Test func `a node without seeds is ready at once`() {
    #expect(Self.stage(seeds: 0).status.readiness == .first)
  }

  /// Others may know it from before its start, and bring the cluster's value; until then a joiner must not start from
  /// (0, 42).
  @Test func `a node without seeds vouches for its value after 1.5 s, or once it hears a node that does`() {
    var stage = Self.stage(seeds: 0)
    let early = stage.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1).sent(.ack)
    #expect(early.map(\.message.sender.vouches) == [false])
    stage.pass(.milliseconds(1_499))
    let late = stage.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 2).sent(.ack)
    #expect(late.map(\.message.sender.vouches) == [false])
    stage.pass(.milliseconds(1))
    let over = stage.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 3).sent(.ack)
    #expect(over.map(\.message.sender.vouches) == [true])

    var other = Self.stage(seeds: 0)
    other.join([Peer(1)])
    let told = other.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 4).sent(.ack)
    #expect(told.map(\.message.sender.vouches) == [true])
  }

  /// Two newcomers must not start each other with (0, 42) while the seed that knows the value is slow.
  @Test func `a node with seeds vouches for its value after 2.4 s, or after 1.5 s once it has met all of them`() {
    var newcomer = Peer(1)
    newcomer.vouches = false
    for hasMetSeeds in [false, true] {
      var stage = Self.stage(seeds: 1)
      _ = stage.handle(.resolved(seed: 0, [Peer(hasMetSeeds ? 1 : 2).address], failure: nil))
      stage.join([newcomer])
      var vouches: [Bool] = []
      for wait in [1_499, 1, 899, 1] {
        stage.pass(.milliseconds(wait))
        let acks = stage.receive(.ping(target: Peer(0).address), from: newcomer, nonce: 1).sent(.ack)
        vouches += acks.map(\.message.sender.vouches)
      }
      #expect(vouches == [false, hasMetSeeds, hasMetSeeds, true])
    }
  }

  @Test func `a seed and a joiner that start together write on top of the surviving member's stamp`() {
    var harness = Harness()
    harness.start("a")
    harness.run(.seconds(2))
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(2))
    for value in 1...5 { harness.set("b", Int64(value)) }
    harness.run(.seconds(1))
    harness.crash("a")
    harness.run(.seconds(5))
    harness.start("a")
    harness.start("c", seeds: ["a"])
    harness.run(.milliseconds(10))
    harness.set("c", 77)
    let log = harness.run(.seconds(5))
    let answers = log.filter { $0.name == "c" }.map(\.effect).answers
    #expect(answers == [.accepted(Stamp(generation: 6, value: 77))])
    for name in ["a", "b", "c"] { #expect(harness[name].stamp == Stamp(generation: 6, value: 77)) }
  }

  @Test func `a node that is its own only seed is ready as soon as it meets itself`() throws {
    var stage = Self.stage(seeds: 2)
    #expect(stage.status.readiness == nil)
    let contact = try #require(stage.handle(.resolved(seed: 0, [Peer(0).address], failure: nil)).sent(.join).first)
    #expect(contact.to == Peer(0).address)
    // Another process may have had our address first, so only meeting ourselves there proves anything.
    let early = stage.handle(.resolved(seed: 1, [Peer(0).address], failure: nil))
    #expect(Self.readiness(early) == [])
    let bytes = Wire.encode(contact.message, cluster: Stage.cluster)
    #expect(Self.readiness(stage.handle(.received(bytes, from: Peer(0).address))) == [.first])
    #expect(stage.handle(.resolved(seed: 1, [Peer(0).address], failure: nil)).sent(.join).isEmpty)
    let ack = stage.receive(.ping(target: Peer(0).address), from: Peer(1), nonce: 1).sent(.ack)
    #expect(ack.map(\.message.sender.vouches) == [false])
    #expect(stage.handle(.setRequested(7, RequestID(1))).answers.isEmpty)
  }

  @Test func `a node that met itself at one seed is ready as soon as the other's name leads there, too`() throws {
    var stage = Self.stage(seeds: 2)
    let contact = try #require(stage.handle(.resolved(seed: 0, [Peer(0).address], failure: nil)).sent(.join).first)
    let bytes = Wire.encode(contact.message, cluster: Stage.cluster)
    #expect(Self.readiness(stage.handle(.received(bytes, from: Peer(0).address))) == [])
    #expect(Self.readiness(stage.handle(.resolved(seed: 1, [Peer(0).address], failure: nil))) == [.first])
  }

  @Test func `a node that meets itself behind another address of its own is ready`() throws {
    var stage = Self.stage(seeds: 1)
    let alias = Address(ipv4: 0x0A01_0001, port: 7946)
    let contact = try #require(stage.handle(.resolved(seed: 0, [alias], failure: nil)).sent(.join).first)
    let bytes = Wire.encode(contact.message, cluster: Stage.cluster)
    #expect(Self.readiness(stage.handle(.received(bytes, from: Peer(0).address))) == [.first])
    #expect(stage.status.members.count == 1)
  }

  @Test func `a node with seeds is ready at the first stamp from a ready peer, but not from a new one`() throws {
    var stage = Self.stage(seeds: 1)
    var peer = Self.seed
    peer.vouches = false
    let contact = try #require(stage.handle(.resolved(seed: 0, [peer.address], failure: nil)).sent(.join).first)
    let first = stage.receive(.ack, from: peer, nonce: contact.message.nonce, rumours: [peer.record()])
    #expect(Self.readiness(first) == [])
    #expect(stage.status.members.count == 2)
    peer.vouches = true
    peer.stamp = Stamp(generation: 9, value: 9)
    let second = stage.receive(from: peer)
    #expect(Self.readiness(second) == [.synchronised])
    #expect(stage.node.stamp == peer.stamp)
  }

  @Test func `a node whose seeds do not answer is ready after three seconds, alone`() {
    var stage = Self.stage(seeds: 1)
    #expect(Self.readiness(stage.pass(.milliseconds(2_999))) == [])
    #expect(Self.readiness(stage.pass(.milliseconds(1))) == [.alone])
    #expect(Self.readiness(stage.pass(.seconds(10))) == [])
  }

  @Test(arguments: [0, 1])
  func
    `an early write waits for the first stamp, or a restarted node would write behind the cluster's back`(
      seeds: Int
    ) throws
  {
    var stage = Self.stage(seeds: seeds)
    stage.pass(.milliseconds(100))
    #expect(stage.handle(.setRequested(7, RequestID(1))).answers.isEmpty)
    #expect(stage.handle(.setRequested(8, RequestID(2))).answers.isEmpty)
    var peer = Self.seed
    peer.stamp = Stamp(generation: 1_000, value: 1)
    let effects = stage.join([peer])
    let stamps = [Stamp(generation: 1_001, value: 7), Stamp(generation: 1_002, value: 8)]
    #expect(effects.answers == stamps.map { .accepted($0) })
    #expect(effects.published == [peer.stamp] + stamps)
  }

  @Test func `a write that waits is accepted after 2.4 s if no seed answers, and later ones never wait`() {
    var stage = Self.stage(seeds: 1)
    #expect(stage.handle(.setRequested(7, RequestID(1))).answers.isEmpty)
    #expect(stage.pass(.milliseconds(2_399)).answers.isEmpty)
    #expect(stage.pass(.milliseconds(1)).answers == [.accepted(Stamp(generation: 1, value: 7))])
    #expect(stage.handle(.setRequested(8, RequestID(2))).answers == [.accepted(Stamp(generation: 2, value: 8))])
  }

  @Test func `a stamp from a peer that is not ready releases no waiting write`() {
    var stage = Self.stage(seeds: 1)
    _ = stage.handle(.setRequested(7, RequestID(1)))
    var peer = Self.seed
    peer.vouches = false
    #expect(stage.join([peer]).answers.isEmpty)
    peer.vouches = true
    #expect(stage.receive(from: peer).answers == [.accepted(Stamp(generation: 1, value: 7))])
  }

  @Test func `writes beyond the waiting limit are told to retry`() {
    var stage = Stage { $0.maximumWaitingWrites = 2 }
    _ = stage.handle(.setRequested(1, RequestID(1)))
    _ = stage.handle(.setRequested(2, RequestID(2)))
    #expect(stage.handle(.setRequested(3, RequestID(3))).answers == [.overloaded])
    #expect(stage.pass(.seconds(2)).answers.count == 2)
  }

  @Test func `a notify never waits, and a write that waits goes on top of it`() {
    var stage = Self.stage(seeds: 0)
    _ = stage.handle(.setRequested(7, RequestID(1)))
    let stamp = Stamp(generation: 5, value: 5)
    #expect(stage.handle(.notified(stamp, by: "go", RequestID(2))).answers == [.accepted(stamp)])
    #expect(stage.pass(.seconds(2)).answers == [.accepted(Stamp(generation: 6, value: 7))])
  }

  @Test func `a stamp above the ceiling does not make a node ready`() throws {
    var stage = Stage { $0.seeds = ["seed"] }
    var seed = Peer(1)
    /// The seed answers our latest join.
    func answered(_ stage: inout Stage, _ effects: [Effect]) throws {
      let contact = try #require(effects.sent(.join, to: seed.address).last)
      stage.receive(.ack, from: seed, nonce: contact.message.nonce, rumours: [seed.record()])
    }
    let effects = stage.handle(.resolved(seed: 0, [seed.address], failure: nil)) + stage.pass(.milliseconds(10))
    seed.stamp = Stamp(generation: stage.node.context.ceiling.forMembers + 60_000_000, value: 1)
    try answered(&stage, effects)
    #expect(stage.node.counters.dropped(.stamp) == 1)
    #expect(stage.node.readinessState == .starting)
    seed.stamp = Stamp(generation: 7, value: 70)
    stage.receive(from: seed)
    #expect(stage.node.readinessState == .ready(.synchronised))
  }
}
