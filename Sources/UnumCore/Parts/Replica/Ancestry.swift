// The writes that led to this node's latest one, much further back than a lineage reaches.
//
// `CopyWaits` needs them. Suppose that a client waits for copies of its write, and a member reports a greater stamp.
// That stamp may be on top of the write, or concurrent with it. It is on top if both are in our ancestry.
//
// A lineage is too short for this check: in a stream of writes, a member is hundreds of generations further on by the
// time it acks. And a longer lineage would enlarge every datagram.

/// The hashes of a write and of its ancestors, with none missing. Only forced writes skip generations.
struct Ancestry: Sendable {
  /// Where a run of consecutive generations begins in `hashes`.
  private struct Run: Sendable {
    let generation: UInt64
    let index: Int
  }

  private var hashes: [UInt16] = []
  private var runs: [Run] = []
  /// The generation of the last hash.
  private(set) var lastGeneration: UInt64 = 0
  /// The generation at which our unbroken chain of ancestors began. The hashes from there up to `firstGeneration` have
  /// been evicted to save memory.
  private var unbrokenSince: UInt64 = 0
  /// The generation of the last forced write that led to the latest stamp; 0 if we know of none.
  private(set) var forcedGeneration: UInt64 = 0

  /// Whether voters order all writes, so that there are no concurrent stamps.
  let hasVoters: Bool

  init(of write: StampWithLineage, hasVoters: Bool = false) {
    self.hasVoters = hasVoters
    follow(write)
  }

  private var firstGeneration: UInt64 { runs.first?.generation ?? .max }

  /// Whether we know nothing of what led to the latest stamp.
  var lacksLineage: Bool { hashes.count == 1 }

  /// Whether this is the latest write or led to it; nil if we do not know what its generation held. As with lineages,
  /// one concurrent write in 65,535 is mistaken for an ancestor.
  func contains(_ write: TaggedStamp) -> Bool? { contains(Lineage.Ancestor(write)) }

  func contains(_ other: Lineage.Ancestor) -> Bool? {
    // With voters, all stamps form a single chain.
    if hasVoters { return true }
    return matchesHash(other)
  }

  /// Whether a write that was an ancestor earlier is still one. Unlike `contains(_:)`, this is also true if the write's
  /// hash has been evicted.
  func stillContains(_ other: Lineage.Ancestor) -> Bool? {
    let evictedGenerations = unbrokenSince..<firstGeneration
    if evictedGenerations.contains(other.generation) { return true }
    return contains(other)
  }

  /// Whether this write is certain not to have led to the latest one.
  func excludes(_ write: TaggedStamp, isForced: Bool) -> Bool {
    guard contains(write) == false else { return false }
    guard isForced else { return true }
    // If a forced ancestor has skipped this write's generation, it may have repeated the write, and left it out of its
    // lineage (see `StampWithLineage.forcing`). We cannot tell, because a hash does not show a value.
    let next = ancestor(at: count(below: write.stamp.generation))
    let isSkippedByAncestor = write.stamp.generation < next.generation && next.generation < lastGeneration
    return !isSkippedByAncestor
  }

  /// Makes this write the latest.
  mutating func follow(_ write: StampWithLineage) {
    let parentHash = write.lineage.entry(1)
    let isChild = write.generation == lastGeneration + 1 && parentHash == hashes.last
    let knowsWholeLineage = isChild && hashes.count >= Lineage.reach
    if !knowsWholeLineage { adoptAncestors(of: write) }
    append(Lineage.Ancestor(write.tagged))
    if hashes.count >= 2 * Ancestry.reach { evictOlderHalf() }
  }

  private mutating func evictOlderHalf() {
    let laterRuns = runs.filter { $0.index > Ancestry.reach }
      .map { Run(generation: $0.generation, index: $0.index - Ancestry.reach) }
    let firstRun = Run(generation: ancestor(at: Ancestry.reach).generation, index: 0)
    runs = [firstRun] + laterRuns
    hashes.removeFirst(Ancestry.reach)
  }

  /// Keeps the known hashes up to the last ancestor that this write's lineage shares with us, and adds the later ones.
  private mutating func adoptAncestors(of write: StampWithLineage) {
    // Both lists are sorted newest first.
    let (ancestors, forcedGenerations) = write.lineage.decoded(at: write.generation)
    let earliestGeneration = ancestors.last?.generation ?? write.generation
    // If our last stamp had no lineage, this lineage may reach further back than our hashes. It then replaces them all.
    let reachesFurther = earliestGeneration < firstGeneration
    let newAncestorCount: Int
    if !reachesFurther, let sharedIndex = ancestors.firstIndex(where: { matchesHash($0) == true }) {
      lastGeneration = ancestors[sharedIndex].generation
      truncate(toCount: count(below: lastGeneration) + 1)
      newAncestorCount = sharedIndex
    } else {
      lastGeneration = 0
      truncate(toCount: 0)
      unbrokenSince = earliestGeneration
      newAncestorCount = ancestors.count
    }
    if let latestForced = forcedGenerations.first {
      forcedGeneration = latestForced
    } else if forcedGeneration > lastGeneration {
      // That forced write was among the hashes that we have just dropped.
      forcedGeneration = 0
    }
    for ancestor in ancestors.prefix(newAncestorCount).reversed() { append(ancestor) }
  }

  private mutating func truncate(toCount count: Int) {
    hashes.removeLast(hashes.count - count)
    while let run = runs.last, run.index >= count { runs.removeLast() }
  }

  private mutating func append(_ ancestor: Lineage.Ancestor) {
    if runs.isEmpty || ancestor.generation != lastGeneration + 1 {
      runs.append(Run(generation: ancestor.generation, index: hashes.count))
    }
    hashes.append(ancestor.hash)
    lastGeneration = ancestor.generation
  }

  /// Whether we have this hash for its generation; nil if the generation is outside the range that we know.
  private func matchesHash(_ other: Lineage.Ancestor) -> Bool? {
    guard firstGeneration <= other.generation, other.generation <= lastGeneration else { return nil }
    let index = count(below: other.generation)
    return ancestor(at: index) == other
  }

  private func ancestor(at index: Int) -> Lineage.Ancestor {
    let nextRun = BinarySearch.first(below: runs.count) { runs[$0].index > index }
    let run = runs[nextRun - 1]
    return Lineage.Ancestor(generation: run.generation + UInt64(index - run.index), hash: hashes[index])
  }

  /// How many of the hashes are of earlier generations.
  private func count(below generation: UInt64) -> Int {
    let nextRun = BinarySearch.first(below: runs.count) { runs[$0].generation > generation }
    guard nextRun > 0 else { return 0 }
    let run = runs[nextRun - 1]
    let end = nextRun < runs.count ? runs[nextRun].index : hashes.count
    let runLength = end - run.index
    let offset = Int(clamping: generation - run.generation)
    return run.index + min(offset, runLength)
  }

  /// How many hashes remain after an eviction. A node at full speed makes about this many writes during one round trip
  /// around the world. With a shorter ancestry, distant members of a busy cluster would never count as copies. Just
  /// before an eviction, the hashes take 128 kB.
  static let reach = 32_000
}
