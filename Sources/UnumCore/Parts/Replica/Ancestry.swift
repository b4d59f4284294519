// The stamps that led to this node's latest one, much further back than a lineage reaches.
//
// A member that shows a greater stamp than a client's write may hold a concurrent write instead. So it counts as a copy
// only if both stamps are in our ancestry. A lineage is too short for that, because in a stream of writes a member is
// hundreds of generations further on by the time it answers, and a longer one would enlarge every datagram.

/// The hashes of a write and of its ancestors, with none missing. Only forced writes skip generations.
struct Ancestry: Equatable, Sendable {
  /// Where a run of consecutive generations begins in `hashes`.
  private struct Run: Equatable, Sendable {
    let generation: UInt64
    let index: Int
  }

  private var hashes: [UInt16] = []
  private var runs: [Run] = []
  /// The generation of the last hash.
  private(set) var last: UInt64 = 0
  /// The generation since which we have known all ancestors. Those before `first` were dropped for their age.
  private var origin: UInt64 = 0
  /// The generation of the last forced write that led to the latest stamp; 0 if we know of none.
  private(set) var forcedGeneration: UInt64 = 0

  /// Whether voters order all writes, so that there are no concurrent stamps.
  let isAgreed: Bool

  init(of write: StampWithLineage, isAgreed: Bool = false) {
    self.isAgreed = isAgreed
    follow(write)
  }

  private var first: UInt64 { runs.first?.generation ?? .max }

  /// Whether we know nothing of what led to the latest stamp.
  var lacksLineage: Bool { hashes.count == 1 }

  /// Whether this is the latest stamp or led to it; nil if we do not know what its generation held. As with lineages,
  /// one concurrent stamp in 65,535 is mistaken for an ancestor.
  func contains(_ stamp: Stamp) -> Bool? { contains(Lineage.Ancestor(stamp)) }

  func contains(_ other: Lineage.Ancestor) -> Bool? { isAgreed ? true : lists(other) }

  /// Like `contains(_:)`, for a former ancestor. Also true if its hash was evicted merely for its age.
  func stillContains(_ other: Lineage.Ancestor) -> Bool? {
    (origin..<first).contains(other.generation) ? true : contains(other)
  }

  /// The ancestors that are this stamp, or repeat it. The latest stamp counts as an ancestor.
  func repetitions(of stamp: Stamp) -> [Lineage.Ancestor] {
    (count(below: stamp.generation)..<hashes.count).map { ancestor(at: $0) }.filter { $0.repeats(stamp) }
  }

  /// Makes this write the latest.
  mutating func follow(_ write: StampWithLineage) {
    let isChild = write.generation == last + 1 && write.lineage.entry(1) == hashes.last
    if !isChild || hashes.count < Lineage.reach { adoptAncestors(of: write) }
    append(Lineage.Ancestor(write.stamp))
    guard hashes.count >= 2 * Ancestry.reach else { return }
    let later = runs.filter { $0.index > Ancestry.reach }
      .map { Run(generation: $0.generation, index: $0.index - Ancestry.reach) }
    runs = [Run(generation: ancestor(at: Ancestry.reach).generation, index: 0)] + later
    hashes.removeFirst(Ancestry.reach)
  }

  /// Keeps the known hashes up to the last ancestor that this write's lineage shares with us, and adds the later ones.
  private mutating func adoptAncestors(of write: StampWithLineage) {
    let (ancestors, forced) = write.lineage.decoded(at: write.generation)
    let earliest = ancestors.last?.generation ?? write.generation
    // If our last stamp had no lineage, this lineage may reach further back than our hashes.
    let shared = earliest < first ? nil : ancestors.firstIndex { lists($0) == true }
    last = shared.map { ancestors[$0].generation } ?? 0
    let kept = shared == nil ? 0 : count(below: last) + 1
    hashes.removeLast(hashes.count - kept)
    while let run = runs.last, run.index >= kept { runs.removeLast() }
    if shared == nil { origin = earliest }
    forcedGeneration = forced.first ?? (forcedGeneration <= last ? forcedGeneration : 0)
    for ancestor in ancestors.prefix(shared ?? ancestors.count).reversed() { append(ancestor) }
  }

  private mutating func append(_ new: Lineage.Ancestor) {
    if runs.isEmpty || new.generation != last + 1 { runs.append(Run(generation: new.generation, index: hashes.count)) }
    hashes.append(new.hash)
    last = new.generation
  }

  private func lists(_ other: Lineage.Ancestor) -> Bool? {
    first <= other.generation && other.generation <= last ? ancestor(at: count(below: other.generation)) == other : nil
  }

  private func ancestor(at index: Int) -> Lineage.Ancestor {
    let run = runs[BinarySearch.first(below: runs.count) { runs[$0].index > index } - 1]
    return Lineage.Ancestor(generation: run.generation + UInt64(index - run.index), hash: hashes[index])
  }

  /// How many of the hashes are of earlier generations.
  private func count(below generation: UInt64) -> Int {
    let next = BinarySearch.first(below: runs.count) { runs[$0].generation > generation }
    guard next > 0 else { return 0 }
    let run = runs[next - 1]
    let end = next < runs.count ? runs[next].index : hashes.count
    return run.index + min(Int(clamping: generation - run.generation), end - run.index)
  }

  /// The fewest hashes that we keep, in at most 128 kB. A node at full speed makes that many writes in one round
  /// trip around the world. With fewer, distant members of a busy cluster would never count as copies.
  static let reach = 32_000
}
