// What really happened to each write: the ground truth for a node's account of lost writes.
//
// A node sees hashes of the last few stamps. The simulation sees everything: a node writes on top of what it held. So
// the history of the value is a tree, and a write is lost when it is not on the path from the first stamp to the last.
// A timed write takes two generations: its end is on the path, even if a write on top has cancelled the timer.
// A forced write is also kept by a greater stamp with its value and timer, and by whatever keeps a stamp that keeps it.
//
// In two cases even the simulation cannot say whether a write was kept. A stamp from outside has an unknown base. And
// if two nodes wrote the same value in the same generation on top of different stamps, both led to the same stamp.

internal import UnumCore

/// Which stamps were written, and on top of which others.
struct WriteHistory {
  private var written: Set<Stamp> = [.initial]
  /// The bases of each stamp. It has several if nodes wrote one value in one generation on top of different stamps.
  private var parents: [Stamp: [Stamp]] = [:]
  /// Stamps that somebody outside brought.
  private var brought: Set<Stamp> = []
  /// Stamps that some node has forced.
  private var forced: Set<Stamp> = []

  /// Records that a node accepted this write while it held that stamp.
  mutating func wrote(_ stamp: Stamp, onTopOf held: Stamp, isForced: Bool = false) {
    if isForced { forced.insert(stamp) }
    link(stamp, to: held.end ?? held)
    // A forced write that repeats a timed one may skip its end. Another node's write that equals the end is then lost.
    if isForced, forced.contains(held), stamp.repeats(held) { link(stamp, to: held) }
    linkEnd(of: held)
  }

  /// Links a timed stamp to its end.
  mutating func linkEnd(of stamp: Stamp) { if let end = stamp.end { link(end, to: stamp) } }

  private mutating func link(_ stamp: Stamp, to parent: Stamp) {
    if parents[stamp]?.contains(parent) != true { parents[stamp, default: []].append(parent) }
  }

  /// Records that nodes may hold this stamp, as when a client has asked for it.
  mutating func mayHold(_ stamp: Stamp) { written.insert(stamp) }

  func wasWritten(_ stamp: Stamp) -> Bool { written.contains(stamp) }

  /// The greatest stamp so far whose generation is below this one.
  func greatest(below generation: UInt64) -> Stamp? { written.filter { $0.generation < generation }.max() }

  /// Records a forced write on its way to a disk. The next process may hold it, although nobody was answered.
  mutating func storesForced(_ stamp: Stamp) { forced.insert(stamp) }

  /// Records a stamp that a notify brought. If no node wrote it, it comes from outside.
  mutating func brought(_ stamp: Stamp) {
    written.insert(stamp)
    if parents[stamp] == nil { brought.insert(stamp) }
  }

  /// The stamps that may have led to one stamp, by generation.
  struct WritePath {
    fileprivate var stamps: [UInt64: Set<Stamp>]
    /// The earliest generation that is known.
    fileprivate var begin: UInt64

    /// Whether this write was certainly on this path; nil if nobody can say.
    func passes(_ write: Stamp) -> Bool? {
      guard write.generation >= begin, let candidates = stamps[write.generation] else { return nil }
      return candidates.contains(write) ? candidates.count == 1 ? true : nil : false
    }
  }

  /// The path to a stamp, back to this generation.
  func way(to stamp: Stamp, from generation: UInt64 = 0) -> WritePath {
    var way = WritePath(stamps: [stamp.generation: [stamp]], begin: generation)
    var earlier = stamp.generation
    var current: Set<Stamp> = [stamp]
    while earlier > generation {
      // A stamp of unknown origin ends the path. So does a forced one: the plain writes before it may be replaced.
      guard current.allSatisfy({ !brought.contains($0) && !forced.contains($0) && parents[$0] != nil }) else {
        way.begin = earlier
        return way
      }
      current = Set(current.flatMap { parents[$0] ?? [] })
      earlier -= 1
      way.stamps[earlier] = current
    }
    return way
  }

  /// Whether a stamp certainly keeps a write: each path to it passes the write or, if that was forced, a repetition.
  func certainlyKeeps(_ write: Stamp, isForced: Bool = false, _ stamp: Stamp) -> Bool {
    var open: Set<Stamp> = [stamp]
    while let next = open.max() {
      open.remove(next)
      let isRepetition = next > write && next.value == write.value && next.timer == write.timer
      if next == write || isForced && isRepetition { continue }
      // If another node forced the very same stamp, this one may be on top of only that node's write.
      if isRepetition, forced.contains(write), forced.contains(next) { return false }
      guard next > write, !brought.contains(next), let bases = parents[next], bases.allSatisfy({ $0 < next }) else {
        return false
      }
      open.formUnion(bases)
    }
    return true
  }

  /// All stamps that may keep a write. Repetitions are told by their hashes, as a node tells them.
  func possibleKeepers(of write: Stamp, isForced: Bool) -> Set<Stamp> {
    var keepers: Set<Stamp> = [write]
    var repeatable = isForced ? [write] : []
    for stamp in written.union(parents.keys).filter({ $0.generation > write.generation }).sorted() {
      let mayBeOnTop = brought.contains(stamp) || parents[stamp].map { !keepers.isDisjoint(with: $0) } ?? true
      let hash = Lineage.hash(of: stamp)
      let isRepetition = repeatable.contains {
        Lineage.hash(of: Stamp(generation: stamp.generation, value: $0.value, timer: $0.timer)) == hash
      }
      // The end of a cancelled timer was never shown, so it repeats nothing.
      guard mayBeOnTop || isRepetition && (written.contains(stamp) || forced.contains(stamp)) else { continue }
      keepers.insert(stamp)
      if isForced, forced.contains(stamp) { repeatable.append(stamp) }
    }
    return keepers
  }

  /// Whether a lineage cannot tell two stamps of one generation apart, which happens to one pair in 65,535.
  var hasCollision: Bool {
    Dictionary(grouping: written.union(parents.keys), by: \.generation).values.contains { stamps in
      Set(stamps.map { Lineage.hash(of: $0) }).count < stamps.count
    }
  }
}
