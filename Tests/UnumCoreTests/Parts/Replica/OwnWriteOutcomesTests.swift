// How a node decides whether its own writes were overwritten: single cases, and thousands of random histories that are
// checked against the full truth.
//
// A write is *overwritten* if the winner is neither on top of it nor a repetition of its value. A stamp's *lineage* names its last eight
// ancestors; a write that the lineage does not reach is *unknown*. The *ancestry* joins successive lineages.

import Testing

@testable import UnumCore

struct OwnWriteOutcomesTests {
  private typealias Losses = OwnWriteOutcomes.Losses

  /// A register after `count` writes of one value.
  private func register(writes count: Int, of value: Int64, onTopOf other: Register? = nil) -> Register {
    Register(after: Array(repeating: value, count: count), onTopOf: other)
  }

  private func stamps(generations: ClosedRange<UInt64>, value: Int64) -> [Stamp] {
    generations.map { Stamp(generation: $0, value: value) }
  }

  @Test(arguments: 1...8)
  func `all losing writes are named when each side of a partition made up to eight`(ownCount: Int) {
    let base = register(writes: 20, of: 7)
    let ownWrites = stamps(generations: 21...(20 + UInt64(ownCount)), value: 1)
    for rivalCount in 1...8 {
      var own = register(writes: ownCount, of: 1, onTopOf: base)
      let rival = register(writes: rivalCount, of: 2, onTopOf: base)
      // The rival has the greater value, so it wins a tie.
      let expected = rivalCount >= ownCount ? Losses(overwritten: ownWrites) : Losses()
      let losses = own.receive(rival)
      #expect(losses == expected, "against \(rivalCount)")
    }
  }

  @Test func `a write on top of ours overwrites nothing, even eight generations later`() {
    var own = register(writes: 30, of: 1)
    for _ in 0..<5 {
      let losses = own.receive(register(writes: 8, of: 9, onTopOf: own))
      #expect(losses == Losses())
    }
  }

  @Test func `a stamp that is nine generations later leaves our writes unknown`() {
    var own = register(writes: 30, of: 1)

    let losses = own.receive(register(writes: 9, of: 9, onTopOf: own))

    #expect(losses == Losses(unknown: 30))
  }

  @Test func `a write stays an ancestor however old it gets, until a stamp comes without its lineage`() {
    var own = register(writes: 30, of: 1)

    // Five writes at a time keep the lineages connected, until the ancestry has forgotten our writes.
    for _ in 0..<Ancestry.reach / 2 {
      var later = own.latest
      for _ in 0..<5 { later = later.next(9) }
      own.receive(later.stamp, later.lineage)
    }
    #expect(own.ownWrites.unknown == 0)
    #expect(own.ancestry.contains(own.tags.tagged(Stamp(generation: 30, value: 1))) == nil)

    let losses = own.receive(Stamp(generation: own.stamp.generation + 1, value: 8))
    #expect(losses == Losses(unknown: 30))
  }

  /// The winning stamp and its eight ancestors cover nine generations.
  @Test func `a lineage names nine of our writes at most, and those before them are unknown`() {
    var own = register(writes: 20, of: 1)

    let losses = own.receive(register(writes: 20, of: 2))

    #expect(losses == Losses(overwritten: stamps(generations: 12...20, value: 1), unknown: 11))
  }

  @Test func `a verdict is given once, and stays when the overwritten write comes back`() {
    var own = register(writes: 3, of: 1)
    let branch = register(writes: 2, of: 5, onTopOf: own)

    var losses = own.receive(register(writes: 3, of: 9))
    #expect(losses == Losses(overwritten: stamps(generations: 1...3, value: 1)))

    losses = own.receive(branch)
    #expect(losses == Losses())

    losses = own.receive(register(writes: 50, of: 9))
    #expect(losses == Losses())
    #expect(own.ownWrites.overwritten == 3)
    #expect(own.ownWrites.unknown == 0)
  }

  @Test func `a twin that the node never held does not keep its write`() {
    var own = Register(after: [1])
    let rival = Register(after: [1, 0], seed: 2)

    let losses = own.receive(rival)

    #expect(losses == Losses(overwritten: [Stamp(generation: 1, value: 1)]))
  }

  @Test func `a repetition keeps the write that it repeats and those before, but not later ones`() {
    var own = Register(after: [5, 6, 7])
    var rival = Register(after: [1, 2, 3, 6], seed: 2)

    var losses = own.receive(rival)
    #expect(losses == Losses(overwritten: [Stamp(generation: 3, value: 7)]))

    rival.set(8)
    losses = own.receive(rival)
    #expect(losses == Losses(), "a write on top of the repetition keeps them too")
  }

  @Test func `a repetition of another node's write on top of ours keeps ours`() {
    var own = Register(after: [5])
    _ = own.receive(Register(after: [6], onTopOf: own, seed: 2))

    let losses = own.receive(Register(after: [1, 2, 6], seed: 3))

    #expect(losses == Losses())
  }

  /// What an attacker would try: a lineage of real stamps in a random order.
  private func forgedLineage(from stamps: [Stamp], using generator: inout Generator) -> Lineage {
    // Some lineages start out full of a made-up hash.
    var lineage = generator.chance(0.1) ? Lineage(recent: .max, older: .max) : .unknown
    for _ in 0..<generator.below(9) {
      let parent = stamps[generator.below(stamps.count)]
      lineage = lineage.child(of: parent, tag: UInt16(generator.below(3)))
    }
    return lineage
  }

  @Test func `forged lineages neither crash a node nor make it count a write twice`() {
    var generator = Generator(seed: 4)
    for _ in 0..<20_000 {
      var own = Register(after: [])
      var seen: [Stamp] = [.initial]
      for _ in 0..<12 {
        let value = Int64(generator.below(9))
        let isOwnWrite = generator.below(5) < 2  // Two steps in five.
        if isOwnWrite {
          own.set(value)
        } else {
          let lineage = forgedLineage(from: seen, using: &generator)
          let generation = own.stamp.generation + UInt64(generator.below(3))
          own.receive(Stamp(generation: generation, value: value), lineage)
        }
        seen.append(own.stamp)
      }
      #expect(own.ownWrites.overwritten + own.ownWrites.unknown <= own.ownWrites.accepted)
    }
  }

  // MARK: Random clusters

  /// A register, and the full history of its write.
  private struct TrackedRegister {
    var register: Register
    var history = [TaggedStamp(.initial)]
    var writes: [TaggedStamp] = []
    /// For each own write that may still be kept: that write, and all that the register has held since.
    private var heldSinceWrites: [[TaggedStamp]] = []

    init(seed: UInt64) { register = Register(after: [], seed: seed) }

    mutating func write(_ value: Int64) {
      register.set(value)
      history.append(register.tagged)
      writes.append(register.tagged)
      heldSinceWrites = (heldSinceWrites + [[]]).map { $0 + [register.tagged] }
    }

    /// Merges the other's write, and returns whether the reported losses are true and complete.
    mutating func merge(_ other: TrackedRegister) -> Bool {
      let winner = other.register.tagged
      guard winner > register.tagged else { return true }
      let losses = register.receive(other.register)
      history = other.history
      let isKept = { (write: TaggedStamp) in other.history.contains(write) || winner.stamp.value == write.stamp.value }
      heldSinceWrites = heldSinceWrites.filter { $0.contains(where: isKept) }.map { $0 + [winner] }

      let hasFalseLoss = losses.overwritten.map(register.tags.tagged).contains(where: isKept)
      let actualLosses = writes.count - heldSinceWrites.count
      let countedLosses = register.ownWrites.overwritten + register.ownWrites.unknown
      return !hasFalseLoss && actualLosses <= countedLosses
    }
  }

  /// Two writes of one generation have the same hash once in 65,535 times. A loss may then be missed.
  private func hasHashCollision(_ cluster: [TrackedRegister]) -> Bool {
    let keys = cluster.flatMap(\.writes).map { [$0.stamp.generation, UInt64(Lineage.hash(of: $0))] }
    return Set(keys).count < keys.count
  }

  /// Lets two to five registers write and merge at random. A wrong report of losses ends the test.
  private func runRandomCluster(seed: UInt64) throws -> [TrackedRegister] {
    var generator = Generator(seed: seed)
    var cluster = (0..<2 + generator.below(4)).map { _ in TrackedRegister(seed: generator.next()) }
    let mergeProbability = 0.1 + 0.2 * Double(generator.below(5))  // 10 % to 90 %.
    // Half of the clusters hold a switch.
    let valueCount = seed.isMultiple(of: 2) ? 2 : 1_000_000
    for step in 0..<80 {
      let index = generator.below(cluster.count)
      let other = cluster[generator.below(cluster.count)]
      if generator.chance(mergeProbability) {
        let isCorrect = cluster[index].merge(other)
        if !isCorrect { try #require(hasHashCollision(cluster), "wrong losses with seed \(seed), at step \(step)") }
      } else {
        cluster[index].write(Int64(generator.below(valueCount)))
      }
    }
    return cluster
  }

  @Test func `no loss is invented and none is missed, in any order of writes and merges`() throws {
    var overwritten: UInt64 = 0
    var unknown: UInt64 = 0
    for seed: UInt64 in 1...4_000 {
      for member in try runRandomCluster(seed: seed) {
        overwritten += member.register.ownWrites.overwritten
        unknown += member.register.ownWrites.unknown
      }
    }

    // The histories must exercise both kinds of loss.
    #expect(overwritten > 10_000)
    #expect(unknown > 1_000)
  }
}
