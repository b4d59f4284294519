// What a node says became of its own writes: single stories, and many thousand families of registers whose whole truth the
// test keeps.

import Testing

@testable import UnumCore

@Suite struct OwnWritesTests {
  private let now = Instant(microseconds: 5)

  /// A register after writes of these values, on top of another one's stamp.
  private func register(_ values: [Int64], onTopOf other: Register? = nil) -> Register {
    var register = Register(at: now)
    if let other { _ = register.merge(other.stamp, other.lineage, at: now, wall: 1) }
    for value in values { _ = register.set(value, ceiling: 1 << 53, at: now) }
    return register
  }

  /// Merges another register's stamp, and returns the verdict.
  private func merge(_ other: Register, _ register: inout Register) -> OwnWrites.Verdict? {
    guard case .adopted(_, let verdict) = register.merge(other.stamp, other.lineage, at: now, wall: 1) else {
      return nil
    }
    return verdict
  }

  private func stamps(_ generations: ClosedRange<UInt64>, _ value: Int64) -> [Stamp] {
    generations.map { Stamp(generation: $0, value: value) }
  }

  @Test(arguments: 1...8) func `all losing writes are identified when each side of a partition made up to eight`(
    count: Int
  ) {
    let base = register(Array(repeating: 7, count: 20))
    for others in 1...8 {
      var loser = register(Array(repeating: 1, count: count), onTopOf: base)
      let winner = register(Array(repeating: 2, count: others), onTopOf: base)
      let verdict = merge(winner, &loser)
      let lost = others < count ? nil : OwnWrites.Verdict(contested: stamps(21...20 + UInt64(count), 1))
      #expect(verdict == lost, "\(count) against \(others)")
    }
  }

  @Test func `a write on top of ours is no loss, even eight generations later`() {
    var own = register([1, 2, 3])
    for _ in 0..<5 { #expect(merge(register(Array(repeating: 9, count: 8), onTopOf: own), &own) == nil) }
    #expect(own.ownWrites.losses.contested == 0 && own.ownWrites.unknown == 0 && own.stamp.generation == 43)
  }

  @Test func `a write's fate is unknown nine generations later, unless all members held it`() {
    var own = register([1, 2, 3])
    var settled = own
    settled.settle()
    let later = register(Array(repeating: 9, count: 9), onTopOf: own)
    #expect(merge(later, &own) == OwnWrites.Verdict(unknown: 3))
    #expect(merge(later, &settled) == nil)
    // What came after that is not settled.
    _ = settled.set(5, ceiling: 1 << 53, at: now)
    #expect(merge(register(Array(repeating: 9, count: 20), onTopOf: later), &settled) == OwnWrites.Verdict(unknown: 1))
  }

  @Test
  func `a rival in the same generation contests a write without a lineage, and earlier ones are unknown`() {
    var own = register([1, 2, 3])
    let verdict = OwnWrites.Verdict(contested: [Stamp(generation: 3, value: 3)], unknown: 2)
    #expect(
      own.merge(Stamp(generation: 3, value: 4), at: now, wall: 1)
        == .adopted(after: Stamp(generation: 3, value: 3), verdict))
  }

  @Test func `a contested write and its ancestors come back if somebody wrote on top of it`() {
    let base = register([7])
    var own = register([1, 1, 1], onTopOf: base)
    let lost = own
    #expect(merge(register([9, 9, 9], onTopOf: base), &own)?.contested == stamps(2...4, 1))
    // Too far for the lineage to name more than the last of the three.
    #expect(merge(register(Array(repeating: 5, count: 8), onTopOf: lost), &own)?.kept == stamps(2...4, 1))
    #expect(own.ownWrites.losses.contested == 0 && own.ownWrites.losses.lost == 0)
  }

  @Test func `a contested write that nobody can judge any more is unknown`() {
    var own = register([1])
    _ = merge(register([9]), &own)
    #expect(merge(register(Array(repeating: 5, count: 20)), &own) == OwnWrites.Verdict(unknown: 1))
    #expect(own.ownWrites.losses.contested == 0 && own.ownWrites.unknown == 1)
  }

  @Test func `if a stamp shows that not all members were asked, nothing is settled`() {
    var own = register(Array(repeating: 1, count: 20))
    own.settle()
    let verdict = merge(register(Array(repeating: 2, count: 22)), &own)
    #expect(verdict == OwnWrites.Verdict(contested: stamps(14...20, 1), unknown: 13))
  }

  @Test func `a stamp without lineage takes the place of a settled write, and leaves those before it settled`() {
    var own = register(Array(repeating: 1, count: 20))
    own.settle()
    let verdict = OwnWrites.Verdict(contested: stamps(20...20, 1))
    #expect(merge(register(Array(repeating: 1, count: 19) + [2]), &own) == verdict)
    var other = register(Array(repeating: 1, count: 20))
    other.settle()
    let outcome = other.merge(Stamp(generation: 20, value: 2), at: now, wall: 1)
    #expect(outcome == .adopted(after: Stamp(generation: 20, value: 1), verdict))
  }

  @Test func `writes that were settled by mistake are counted as unknown only once`() {
    var own = register([1, 2, 3])
    own.settle()
    #expect(merge(register(Array(repeating: 9, count: 9), onTopOf: own), &own) == nil)
    for value in 5...7 as ClosedRange<Int64> {
      own.settle()
      _ = merge(register(Array(repeating: value, count: Int(own.stamp.generation) + 2)), &own)
      #expect(own.ownWrites.unknown == 3)
    }
  }

  @Test func `two nodes that write one value in one generation lose nothing by it`() {
    let base = register([7])
    let (one, other) = (register([1], onTopOf: base), register([2], onTopOf: base))
    var own = register([5, 6], onTopOf: one)
    #expect(own.ownWrites.losses.contested == 0)
    #expect(merge(register([5, 8], onTopOf: other), &own)?.contested == [Stamp(generation: 4, value: 6)])
  }

  @Test func `a forged lineage cannot crash a node`() {
    let lies = [
      Lineage.unknown, Lineage(recent: .max, older: .max), Lineage(recent: .max, older: 0),
      Lineage(recent: 1, older: 0),
    ]
    for generation in [0, 1, 2, 3, 7, 8, 9, 1 << 53] as [UInt64] {
      for (number, lie) in (lies + lies).enumerated() {
        var own = register(Array(repeating: 1, count: Int(min(generation, 3))))
        if number >= lies.count { own.settle() }
        for value in [100, 101] as [Int64] {
          _ = own.merge(Stamp(generation: generation, value: value), lie, at: now, wall: 1)
          _ = own.set(1, ceiling: .max, at: now)
        }
        #expect(UInt64(own.ownWrites.losses.contested) + own.ownWrites.unknown <= own.sets)
      }
    }
  }

  /// Lineages that name some of what was really held, in any order, are what a liar would try.
  @Test func `no history with lies crashes a node or counts a write twice`() {
    var generator = Generator(seed: 4)
    for _ in 0..<20_000 {
      var own = register([])
      var seen: [Stamp] = [.initial]
      for _ in 0..<12 {
        let value = Int64(generator.below(9))
        switch generator.below(5) {
        case 0: own.settle()
        case 1, 2: _ = own.set(value, ceiling: .max, at: now)
        default:
          var lineage = Lineage.unknown
          for _ in 0..<generator.below(9) { lineage = lineage.child(of: seen[generator.below(seen.count)]) }
          let stamp = Stamp(generation: own.stamp.generation + UInt64(generator.below(3)), value: value)
          _ = own.merge(stamp, lineage, at: now, wall: 1)
        }
        seen.append(own.stamp)
      }
      #expect(UInt64(own.ownWrites.losses.contested) + own.ownWrites.unknown <= own.sets)
    }
  }

  @Test func `writes are settled once all members hold them for ten minutes, and never on a node that is alone`() {
    var harness = Harness()
    harness.start("a")
    harness.set("a", 5)
    harness.run(.seconds(630))
    #expect(harness["a"].register.ownWrites.settledGeneration == 0)
    harness.start("b", seeds: ["a"])
    harness.run(.seconds(30))
    #expect(harness["a"].register.ownWrites.settledGeneration == 0)
    harness.run(.seconds(600))
    #expect(harness["a"].register.ownWrites.settledGeneration == harness["a"].stamp.generation)
  }

  // MARK: Behind the disk

  /// Writes a value that waits for the disk.
  private func hide(_ value: Int64, _ register: inout Register) -> Write {
    _ = register.set(value, isHidden: true, ceiling: 1 << 53, at: now)
    return register.latest
  }

  /// A write that is not visible yet keeps earlier ones from being lost, unless it fails itself.
  @Test(arguments: [true, false])
  func `a stamp that arrived while a write waited for the disk is judged if the disk fails`(
    fails: Bool
  ) {
    var own = register([1])
    let hidden = hide(2, &own)
    #expect(merge(register([9]), &own) == nil && own.stamp == Stamp(generation: 1, value: 9))
    if fails {
      let verdict = own.withdraw([hidden.stamp], at: Now(monotonic: now, wall: 1))
      #expect(verdict?.contested == stamps(1...1, 1))
    } else {
      _ = own.show(hidden, at: now)
    }
    #expect(own.ownWrites.losses.contested == (fails ? 1 : 0) && own.stamp.value == (fails ? 9 : 2))
  }

  /// A disk that is slow, and then fails.
  @Test func `a write on top of another stamp is judged by that stamp, whatever the disk had before`() {
    var own = register([1, 1, 1])
    let lost = hide(4, &own)
    var other = register([9], onTopOf: register([1, 1, 1]))
    #expect(merge(other, &own)?.contested == [lost.stamp])
    for _ in 0..<11 {
      other = register([9], onTopOf: other)
      #expect(merge(other, &own) == nil)
    }
    let withdrawn = hide(500, &own)
    _ = own.show(lost, at: now)
    let verdict = own.withdraw([withdrawn.stamp], at: Now(monotonic: now, wall: 1))
    #expect(verdict == nil && own.ownWrites.losses.contested == 1 && own.ownWrites.unknown == 0)
  }

  @Test func `nothing is settled while a write waits for the disk`() {
    var own = register([1])
    let hidden = hide(2, &own)
    _ = merge(register([9]), &own)
    own.settle()
    _ = own.show(hidden, at: now)
    #expect(merge(register(Array(repeating: 9, count: 16)), &own) == OwnWrites.Verdict(unknown: 2))
  }

  // MARK: Families

  /// A register, and the full history of its stamp.
  private struct Relative {
    var register: Register
    var way: [Stamp] = [.initial]
    var writes: [Stamp] = []
  }

  private func write(_ value: Int64, _ relative: inout Relative) {
    guard let stamp = relative.register.set(value, ceiling: 1 << 53, at: now)?.stamp else { return }
    relative.way.append(stamp)
    relative.writes.append(stamp)
  }

  /// The difference between what a register counts and the truth; nil when there is none.
  private func mistake(_ relative: Relative) -> String? {
    let writes = relative.register.ownWrites
    let lost = relative.writes.count { !relative.way.contains($0) }
    let told = writes.losses.contested
    let isRight =
      told <= lost && lost <= told + Int(writes.unknown) && told + Int(writes.unknown) <= relative.writes.count
    return isRight ? nil : "\(told) told, \(lost) lost, \(writes.unknown) unknown of \(relative.writes.count)"
  }

  /// A hash names another stamp of its generation once in 65,535 times, and then a loss may be missed.
  private func hasCollision(_ family: [Relative]) -> Bool {
    let writes = family.flatMap(\.writes).map { [$0.generation, UInt64(Lineage.hash(of: $0))] }
    return Set(writes).count < writes.count
  }

  @Test func `no loss is invented and none is missing, whichever nodes hear each other`() {
    var mistakes: [String] = []
    var (lost, unknown) = (0, 0)
    for seed in 1...20_000 as ClosedRange<UInt64> {
      var generator = Generator(seed: seed)
      var family = Array(repeating: Relative(register: Register(at: now)), count: 2 + generator.below(4))
      // Some families talk much, and others write much.
      let talk = 0.1 + 0.2 * Double(generator.below(5))
      for step in 0..<80 {
        let (one, other) = (generator.below(family.count), generator.below(family.count))
        if generator.chance(talk) {
          let said = family[other]
          guard said.register.stamp > family[one].register.stamp else { continue }
          _ = merge(said.register, &family[one].register)
          family[one].way = said.way
          if let mistake = mistake(family[one]), !hasCollision(family) {
            mistakes.append("seed \(seed), step \(step): \(mistake)")
          }
        } else {
          // No two values are the same.
          write(Int64(generator.below(1_000)) * 1_000 + Int64(step), &family[one])
        }
      }
      lost += family.reduce(0) { $0 + $1.register.ownWrites.losses.contested }
      unknown += family.reduce(0) { $0 + Int($1.register.ownWrites.unknown) }
    }
    print("twenty thousand families: \(lost) writes reported as lost, \(unknown) unknown, \(mistakes.count) mistakes")
    #expect(mistakes.isEmpty, "\(mistakes.prefix(5))")
    #expect(lost > 10_000 && unknown > 1_000)
  }
}
