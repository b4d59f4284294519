// What a node says became of its own writes: single stories, and many thousand families of registers whose whole truth
// the test keeps.

import Testing

@testable import UnumCore

struct OwnWriteOutcomesTests {
  private typealias Losses = OwnWriteOutcomes.Losses

  /// A register after so many writes of one value.
  private func register(_ count: Int, of value: Int64, onTopOf other: Register? = nil) -> Register {
    Register(after: Array(repeating: value, count: count), onTopOf: other)
  }

  private func stamps(_ generations: ClosedRange<UInt64>, _ value: Int64) -> [Stamp] {
    generations.map { Stamp(generation: $0, value: value) }
  }

  @Test(arguments: 1...8) func `all losing writes are named when each side of a partition made up to eight`(count: Int)
  {
    let base = register(20, of: 7)
    for others in 1...8 {
      var loser = register(count, of: 1, onTopOf: base)
      let lost = others < count ? [] : stamps(21...20 + UInt64(count), 1)
      #expect(loser.hear(register(others, of: 2, onTopOf: base)) == Losses(overwritten: lost), "against \(others)")
    }
  }

  @Test func `a write on top of ours overwrites nothing, even eight generations later`() {
    var own = register(30, of: 1)
    for _ in 0..<5 { #expect(own.hear(register(8, of: 9, onTopOf: own)) == Losses()) }
  }

  @Test func `nine generations later we cannot tell`() {
    var own = register(30, of: 1)
    #expect(own.hear(register(9, of: 9, onTopOf: own)) == Losses(unknown: 30))
  }

  @Test func `a write stays an ancestor however old it gets, until a stamp comes without its lineage`() {
    var own = register(30, of: 1)
    for _ in 0..<Ancestry.reach / 2 {
      let later = (1...5).reduce(own.latest) { write, _ in write.next(9) }
      own.hear(later.stamp, later.lineage)
    }
    #expect(own.ownWrites.unknown == 0)
    #expect(own.ancestry.contains(Stamp(generation: 30, value: 1)) == nil)
    #expect(own.hear(Stamp(generation: own.stamp.generation + 1, value: 9)) == Losses(unknown: 30))
  }

  @Test func `a lineage names nine of our writes at most, and those before them are unknown`() {
    var own = register(20, of: 1)
    #expect(own.hear(register(20, of: 2)) == Losses(overwritten: stamps(12...20, 1), unknown: 11))
  }

  @Test func `a verdict is given once, and stays when the overwritten write comes back`() {
    var own = register(3, of: 1)
    let branch = register(2, of: 5, onTopOf: own)
    #expect(own.hear(register(3, of: 9)) == Losses(overwritten: stamps(1...3, 1)))
    #expect(own.hear(branch) == Losses())
    #expect(own.hear(register(50, of: 9)) == Losses())
    #expect(own.ownWrites.overwritten == 3)
    #expect(own.ownWrites.unknown == 0)
  }

  @Test func `two nodes that write one value in one generation lose nothing by it`() {
    var own = Register(after: [5, 6], onTopOf: Register(after: [7, 1]))
    #expect(own.hear(Register(after: [7, 2, 5, 8])) == Losses(overwritten: stamps(4...4, 6)))
  }

  /// Lineages that name some of what was really held, in any order, are what a liar would try.
  @Test func `no history with lies crashes a node or counts a write twice`() {
    var generator = Generator(seed: 4)
    for _ in 0..<20_000 {
      var own = Register(after: [])
      var seen: [Stamp] = [.initial]
      for _ in 0..<12 {
        let value = Int64(generator.below(9))
        switch generator.below(5) {
        case 0, 1: own.set(value)
        default:
          var lineage = generator.chance(0.1) ? Lineage(recent: .max, older: .max) : .unknown
          for _ in 0..<generator.below(9) { lineage = lineage.child(of: seen[generator.below(seen.count)]) }
          own.hear(Stamp(generation: own.stamp.generation + UInt64(generator.below(3)), value: value), lineage)
        }
        seen.append(own.stamp)
      }
      #expect(own.ownWrites.overwritten + own.ownWrites.unknown <= own.ownWrites.accepted)
    }
  }

  // MARK: Families

  /// A register, and the full history of its stamp.
  private struct Relative {
    var register = Register(after: [])
    var way: [Stamp] = [.initial]
    var writes: [Stamp] = []

    mutating func write(_ value: Int64) {
      guard let stamp = register.set(value) else { return }
      way.append(stamp)
      writes.append(stamp)
    }

    /// Merges the other's stamp, and returns whether the verdict is true and misses nothing.
    mutating func hear(_ other: Relative) -> Bool {
      guard other.register.stamp > register.stamp else { return true }
      let verdict = register.hear(other.register)
      way = other.way
      let counts = register.ownWrites
      return !verdict.overwritten.contains { way.contains($0) }
        && writes.count { !way.contains($0) } <= counts.overwritten + counts.unknown
    }
  }

  /// A hash names another stamp of its generation once in 65,535 times, and then a loss may be missed.
  private func hasCollision(_ family: [Relative]) -> Bool {
    let writes = family.flatMap(\.writes).map { [$0.generation, UInt64(Lineage.hash(of: $0))] }
    return Set(writes).count < writes.count
  }

  @Test func `no loss is invented and none is missing, whichever nodes hear each other`() {
    var mistakes: [String] = []
    var (overwritten, unknown): (UInt64, UInt64) = (0, 0)
    for seed in 1...20_000 as ClosedRange<UInt64> {
      var generator = Generator(seed: seed)
      var family = Array(repeating: Relative(), count: 2 + generator.below(4))
      // Some families talk much, and others write much.
      let talk = 0.1 + 0.2 * Double(generator.below(5))
      for step in 0..<80 {
        let (one, other) = (generator.below(family.count), family[generator.below(family.count)])
        if !generator.chance(talk) {
          // No two values are the same.
          family[one].write(Int64(generator.below(1_000)) * 1_000 + Int64(step))
        } else if !family[one].hear(other), !hasCollision(family) {
          mistakes.append("seed \(seed), step \(step)")
        }
      }
      overwritten += family.reduce(0) { $0 + $1.register.ownWrites.overwritten }
      unknown += family.reduce(0) { $0 + $1.register.ownWrites.unknown }
    }
    #expect(mistakes.isEmpty, "\(mistakes.prefix(5))")
    #expect(overwritten > 10_000)
    #expect(unknown > 1_000)
  }
}
