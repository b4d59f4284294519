// What really happened to each write: the ground truth for a node's account of lost writes.
//
// A node sees hashes of the last few stamps. The simulation sees every write, and the stamp that the node held when it
// wrote. So the history of the value is a tree, and a write is lost when it is not on the path from the first stamp to
// the last. A write's base is the stamp that it was made on top of. A stamp keeps a write if the path to it passes that
// write.
//
// A timed write takes two generations: its own, and that of its end (the stamp that follows when the timer runs out).
// The end is on the path even if a later write has cancelled the timer.
//
// A repetition of a write is a greater stamp with the same value and timer. A forced write counts as kept by its
// repetitions too, and by every stamp that keeps one of them.
//
// In two cases even the simulation cannot say whether a write was kept. A stamp from outside has an unknown base. And a
// stamp has two bases if two nodes, holding different stamps, wrote the same value in the same generation.

internal import UnumCore

/// Which stamps were written, and on top of which others.
struct WriteHistory {
  private var written: Set<Stamp> = [.initial]
  /// The bases of each stamp. It has several if nodes wrote one value in one generation on top of different stamps.
  private var parents: [Stamp: [Stamp]] = [:]
  /// The bases of writes that wait for a disk. They count at once, because another node may show the same stamp first.
  private var pendingBases: [Stamp: [Stamp]] = [:]
  /// Stamps that somebody outside brought.
  private var external: Set<Stamp> = []
  /// Stamps that some node has forced.
  private var forced: Set<Stamp> = []

  /// Records that a node accepted this write on top of this base.
  mutating func recordWrite(_ stamp: Stamp, onTopOf base: Stamp, isForced: Bool = false) {
    if isForced { forced.insert(stamp) }
    // The path from a timed base leads through its end.
    link(stamp, to: base.end ?? base)
    // A forced repetition of a timed write may follow that write directly, without the timer's end between them. If
    // another node wrote a stamp that happens to equal the end, that node's write is then lost.
    if isForced, forced.contains(base), stamp.repeats(base) { link(stamp, to: base) }
    linkEnd(of: base)
  }

  /// Records that a node has made this write on top of this base, and waits for its disk.
  mutating func recordPendingWrite(_ stamp: Stamp, onTopOf base: Stamp) {
    pendingBases[stamp, default: []].append(base)
  }

  /// Links a timed stamp to its end.
  mutating func linkEnd(of stamp: Stamp) { if let end = stamp.end { link(end, to: stamp) } }

  private mutating func link(_ stamp: Stamp, to parent: Stamp) {
    if parents[stamp, default: []].contains(parent) { return }
    parents[stamp, default: []].append(parent)
  }

  /// Records that nodes may hold this stamp, as when a client has asked for it.
  mutating func allow(_ stamp: Stamp) { written.insert(stamp) }

  func wasWritten(_ stamp: Stamp) -> Bool { written.contains(stamp) }

  /// The greatest stamp so far whose generation is below this one.
  func greatest(below generation: UInt64) -> Stamp? { written.filter { $0.generation < generation }.max() }

  /// Records a forced write on its way to a disk. The next process may hold it, although no client got a result.
  mutating func recordForcedStore(_ stamp: Stamp) { forced.insert(stamp) }

  /// Records a stamp that a notify brought. If no node wrote it, it comes from outside.
  mutating func recordNotified(_ stamp: Stamp) {
    written.insert(stamp)
    if parents[stamp] == nil { external.insert(stamp) }
  }

  /// The stamps that may have led to one stamp, by generation.
  struct WritePath {
    fileprivate var stamps: [UInt64: Set<Stamp>]
    /// The earliest generation that is known.
    fileprivate var earliestGeneration: UInt64

    /// Whether this write is certainly not on this path.
    func certainlyOmits(_ write: Stamp) -> Bool {
      guard write.generation >= earliestGeneration, let candidates = stamps[write.generation] else { return false }
      return !candidates.contains(write)
    }
  }

  /// The bases of a stamp; nil if its origin is unknown.
  private func knownBases(of stamp: Stamp) -> [Stamp]? {
    if external.contains(stamp) { return nil }
    return parents[stamp]
  }

  /// The path to a stamp, back to this generation.
  func path(to stamp: Stamp, from generation: UInt64 = 0) -> WritePath {
    var path = WritePath(stamps: [stamp.generation: [stamp]], earliestGeneration: generation)
    var currentGeneration = stamp.generation
    var current: Set<Stamp> = [stamp]
    while currentGeneration > generation {
      // A stamp of unknown origin ends the path. So does a forced stamp, which is allowed to replace earlier plain
      // writes.
      let endsHere = current.contains { knownBases(of: $0) == nil || forced.contains($0) }
      if endsHere {
        path.earliestGeneration = currentGeneration
        return path
      }
      current = Set(current.flatMap { parents[$0] ?? [] })
      currentGeneration -= 1
      path.stamps[currentGeneration] = current
    }
    return path
  }

  /// Whether `stamp` certainly keeps `write`: every path back from `stamp` passes the write. For a forced write,
  /// passing a repetition is enough.
  func certainlyKeeps(_ write: Stamp, isForced: Bool = false, in stamp: Stamp) -> Bool {
    var unvisited: Set<Stamp> = [stamp]
    while let next = unvisited.max() {
      unvisited.remove(next)
      let isRepetition = next > write && next.value == write.value && next.timer == write.timer
      if next == write { continue }
      if isForced, isRepetition { continue }
      // `write` was plain, but another node forced an equal stamp. `next` may repeat only that forced write.
      if isRepetition, forced.contains(write), forced.contains(next) { return false }
      guard next > write, let bases = knownBases(of: next) else { return false }
      guard bases.allSatisfy({ $0 < next }) else { return false }
      unvisited.formUnion(bases)
    }
    return true
  }

  /// All stamps that may keep a write. Repetitions are recognised by their hashes, as in a node.
  func possibleKeepers(of write: Stamp, isForced: Bool) -> Set<Stamp> {
    var keepers: Set<Stamp> = [write]
    // The forced writes whose repetitions keep `write`.
    var repeatable = isForced ? [write] : []
    let laterStamps = written.union(parents.keys).filter { $0.generation > write.generation }
    for stamp in laterStamps.sorted() {
      let hash = Lineage.hash(of: stamp)
      let isRepetition = repeatable.contains {
        Lineage.hash(of: Stamp(generation: stamp.generation, value: $0.value, timer: $0.timer)) == hash
      }
      // A stamp that no node ever showed, such as the end of a cancelled timer, does not count as a repetition.
      let wasShown = written.contains(stamp) || forced.contains(stamp)
      let keepsByRepeating = isRepetition && wasShown
      guard keepsByRepeating || mayBeOnTop(stamp, ofAny: keepers) else { continue }
      keepers.insert(stamp)
      if isForced, forced.contains(stamp) { repeatable.append(stamp) }
    }
    return keepers
  }

  private func mayBeOnTop(_ stamp: Stamp, ofAny candidates: Set<Stamp>) -> Bool {
    guard let acceptedBases = knownBases(of: stamp) else { return true }
    let bases = acceptedBases + pendingBases[stamp, default: []]
    return bases.contains(where: candidates.contains)
  }

  /// Whether two stamps of one generation have the same `Lineage` hash, as one pair in 65,535 does. Nodes cannot tell
  /// such stamps apart.
  var hasHashCollision: Bool {
    let stampsByGeneration = Dictionary(grouping: written.union(parents.keys), by: \.generation)
    return stampsByGeneration.values.contains { stamps in
      let distinctHashes = Set(stamps.map { Lineage.hash(of: $0) })
      return distinctHashes.count < stamps.count
    }
  }
}
