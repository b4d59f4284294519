// What led to the latest write, compared with a twin that walks up a tree of all writes.

import Testing

@testable import UnumCore

struct AncestryTests {
  /// A tree in which each write knows its whole path from the first stamp.
  private struct Tree {
    var writes: [(write: StampWithLineage, path: [Stamp])] = [(.initial, [.initial])]

    /// Adds a few writes on top of a recent one. No two stamps of a generation have the same hash.
    mutating func grow(using generator: inout Generator) {
      var (write, path) = writes[writes.count - 1 - generator.below(min(writes.count, 20))]
      for _ in 0...generator.below(generator.chance(0.2) ? 12 : 3) {
        let taken = writes.filter { $0.write.generation == write.generation + 1 }.map {
          Lineage.hash(of: $0.write.stamp)
        }
        var value = Int64(writes.count)
        while taken.contains(Lineage.hash(of: write.next(value).stamp)) { value += 1 }
        write = write.next(value)
        path.append(write.stamp)
        writes.append((write, path))
      }
    }
  }

  @Test(arguments: 1...20 as ClosedRange<UInt64>) func `an ancestry knows all that it can, and nothing false`(
    seed: UInt64
  ) {
    var (generator, tree, ancestry) = (Generator(seed: seed), Tree(), Ancestry(of: .initial))
    var known: Set<Stamp> = [.initial]
    for _ in 0..<40 {
      tree.grow(using: &generator)
      var (write, path) = tree.writes[tree.writes.count - 1]
      if generator.chance(0.1) { write.lineage = .unknown }
      ancestry.follow(write)
      let told = path.suffix(write.lineage == .unknown ? 1 : 9)
      known = (known.isDisjoint(with: told) ? [] : known.intersection(path)).union(told)
      let generations = Set(known.map(\.generation))
      let wrong = tree.writes.map(\.write.stamp).filter { stamp in
        ancestry.contains(stamp) != (generations.contains(stamp.generation) ? known.contains(stamp) : nil)
      }
      #expect(wrong == [], "at \(write.stamp)")
    }
  }

  @Test func `an ancestry forgets its older half when it is twice its reach`() {
    let reach = UInt64(Ancestry.reach)
    var (write, ancestry) = (StampWithLineage.initial, Ancestry(of: .initial))
    func contains(_ generations: UInt64...) -> [Bool?] {
      generations.map { ancestry.contains(Stamp(generation: $0, value: 42)) }
    }
    while write.generation < 2 * reach - 1 {
      if write.generation == 2 * reach - 2 { #expect(contains(0) == [true]) }
      write = write.next(42)
      ancestry.follow(write)
    }
    #expect(contains(reach - 1, reach, 2 * reach - 1, 2 * reach) == [nil, true, true, nil])
  }

  @Test(arguments: [1000, 1001]) func `an ancestry spans forced writes, also after it forgets`(every: Int) {
    var (write, ancestry, path) = (StampWithLineage.initial, Ancestry(of: .initial), [Stamp.initial])
    for number in 1..<2 * Ancestry.reach {
      let forced = Stamp(generation: write.generation + (1 << 36), value: 1)
      write = number % every == 0 ? write.forcing(forced) : write.next(2)
      ancestry.follow(write)
      path.append(write.stamp)
    }
    #expect(ancestry.contains(path[Ancestry.reach - 1]) == nil)
    #expect(path[Ancestry.reach...].count { ancestry.contains($0) != true } == 0)
    #expect(ancestry.contains(Stamp(generation: path[40 * every].generation - 1, value: 1)) == false)
  }

  @Test func `a lineage that reaches before the first generation does no harm`() {
    let write = StampWithLineage(Stamp(generation: 2, value: 1), Lineage(recent: .max, older: .max))
    var ancestry = Ancestry(of: .initial)
    ancestry.follow(write)
    #expect(ancestry.contains(write.stamp) == true)
    #expect(ancestry.contains(.initial) == false)
  }
}
