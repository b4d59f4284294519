// `Ancestry` knows which writes led to the latest write. It is compared with a tree of all writes.
//
// Each write carries a *lineage*: short hashes of the eight writes before it. An ancestry joins the lineages of the
// writes that it follows. `contains` returns nil if it cannot tell.

import Testing

@testable import UnumCore

struct AncestryTests {
  /// A write, and all writes from the initial one up to its own.
  private struct TreeNode {
    var write = StampWithLineage.initial
    var path = [TaggedStamp(.initial)]
  }

  private struct Tree {
    var nodes = [TreeNode()]
    var writes: [TaggedStamp] { nodes.map(\.write.tagged) }

    /// Adds a branch on top of one of the last 20 writes, and returns its tip.
    mutating func grow(using generator: inout Generator) -> TreeNode {
      let stepsBack = generator.below(min(nodes.count, 20))
      var node = nodes[nodes.count - 1 - stepsBack]
      // Some branches are longer than a lineage reaches, and leave a gap in the ancestry.
      let maximumLength = generator.chance(0.2) ? 12 : 3
      for _ in 0...generator.below(maximumLength) {
        node.write = childWithoutHashCollision(of: node.write)
        node.path.append(node.write.tagged)
        nodes.append(node)
      }
      return node
    }

    private func childWithoutHashCollision(of parent: StampWithLineage) -> StampWithLineage {
      let sameGeneration = nodes.filter { $0.write.generation == parent.generation + 1 }
      let usedHashes = sameGeneration.map { Lineage.hash(of: $0.write.tagged) }
      // All writes of a generation are twins, so only their tags tell them apart.
      let candidates = (UInt64(nodes.count)...).lazy.map { parent.next(1, tags: TagSource(seed: $0)) }
      return candidates.first { !usedHashes.contains(Lineage.hash(of: $0.tagged)) }!
    }
  }

  /// What an ancestry should know, derived from the true paths.
  private struct Model {
    private var ancestors: Set = [TaggedStamp(.initial)]
    private var knownGenerations: Set<UInt64> = [0]

    mutating func follow(_ node: TreeNode) {
      let lineageLength = node.write.lineage.recent == 0 ? 0 : Int(Lineage.reach)
      let revealed = node.path.suffix(lineageLength + 1)  // The lineage, and the write's own stamp.
      // Older ancestors stay known only if the revealed stamps connect to them.
      if ancestors.isDisjoint(with: revealed) { ancestors = [] }
      ancestors = ancestors.intersection(node.path).union(revealed)
      knownGenerations = Set(ancestors.map(\.stamp.generation))
    }

    func contains(_ write: TaggedStamp) -> Bool? {
      guard knownGenerations.contains(write.stamp.generation) else { return nil }
      return ancestors.contains(write)
    }
  }

  @Test(arguments: 1...20 as ClosedRange<UInt64>)
  func `an ancestry knows all that the lineages reveal, and nothing false`(seed: UInt64) {
    var generator = Generator(seed: seed)
    var tree = Tree()
    var ancestry = Ancestry(of: .initial)
    var model = Model()
    for _ in 0..<40 {
      var tip = tree.grow(using: &generator)
      if generator.chance(0.1) { tip.write.lineage = Lineage(recent: 0, older: 0, tag: tip.write.lineage.tag) }
      ancestry.follow(tip.write)
      model.follow(tip)

      let mismatches = tree.writes.filter { ancestry.contains($0) != model.contains($0) }
      #expect(mismatches == [], "at \(tip.write.stamp)")
    }
  }

  private func peersWrite(generation: UInt64) -> TaggedStamp {
    TagSource.peer.tagged(Stamp(generation: generation, value: 42))
  }

  @Test func `an ancestry forgets its older half when it grows to twice its reach`() {
    let reach = UInt64(Ancestry.reach)
    let lastGeneration = 2 * reach - 1  // Generations count from 0.
    var write = StampWithLineage.initial
    var ancestry = Ancestry(of: .initial)
    while write.generation < lastGeneration - 1 {
      write = write.next(42)
      ancestry.follow(write)
    }
    #expect(ancestry.contains(TaggedStamp(.initial)) == true)

    ancestry.follow(write.next(42))
    #expect(ancestry.contains(peersWrite(generation: reach - 1)) == nil)
    #expect(ancestry.contains(peersWrite(generation: reach)) == true)
    #expect(ancestry.contains(peersWrite(generation: lastGeneration)) == true)
    #expect(ancestry.contains(peersWrite(generation: lastGeneration + 1)) == nil)
  }

  /// A forced write skips generations. The older half ends at write 32,000, which is forced only with the first
  /// interval.
  @Test(arguments: [1000, 1001])
  func `an ancestry spans forced writes, also after it forgets its older half`(forceInterval: Int) {
    let generationJump: UInt64 = 1 << 36
    var write = StampWithLineage.initial
    var ancestry = Ancestry(of: .initial)
    var path = [TaggedStamp(.initial)]

    for number in 1..<2 * Ancestry.reach {
      if number.isMultiple(of: forceInterval) {
        write = write.forcing(Stamp(generation: write.generation + generationJump, value: 1))
      } else {
        write = write.next(2)
      }
      ancestry.follow(write)
      path.append(write.tagged)
    }
    #expect(ancestry.contains(path[Ancestry.reach - 1]) == nil)

    let knowsNewerHalf = path[Ancestry.reach...].allSatisfy { ancestry.contains($0) == true }
    #expect(knowsNewerHalf)

    // The 40th forced write is in the newer half.
    let recentForcedWrite = path[40 * forceInterval]
    let skipped = peersWrite(generation: recentForcedWrite.stamp.generation - 1)
    #expect(ancestry.contains(skipped) == false)
  }

  @Test func `a lineage that reaches before the first generation does no harm`() {
    // This lineage claims eight ancestors, all with the hash 0xFFFF, which is not that of the initial stamp.
    let write = StampWithLineage(Stamp(generation: 2, value: 1), Lineage(recent: .max, older: .max))
    var ancestry = Ancestry(of: .initial)
    ancestry.follow(write)

    #expect(ancestry.contains(write.tagged) == true)
    #expect(ancestry.contains(TaggedStamp(.initial)) == false)
  }

  @Test func `a lineage whose forced write claims a later parent names no ancestor`() {
    let laterParent = Stamp(generation: 9, value: 1)
    let lineage = Lineage.unknown.forcedChild(of: laterParent, tag: 1)

    #expect(lineage.decoded(at: 5).ancestors.isEmpty)
  }

  /// Otherwise a node that has ended the timer would take the forced write for a rival.
  @Test func `a forced write on top of a timed write is also on top of its end`() throws {
    let timed = StampWithLineage.initial.forcing(.timed(generation: 100, value: 1, seconds: 9, then: 0))
    let end = try #require(timed.end)
    var ancestry = Ancestry(of: .initial)

    ancestry.follow(timed.forcing(Stamp(generation: 200, value: 2)))

    #expect(ancestry.contains(end.tagged) == true)
  }
}
