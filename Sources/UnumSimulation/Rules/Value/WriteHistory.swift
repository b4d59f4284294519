// What really happened to each write: the ground truth for a node's account of lost writes.
//
// A node sees hashes of the last few stamps. The simulation sees everything: a node writes on top of what it held. So
// the history of the value is a tree, and a write is lost when it is not on the path from the first stamp to the last.
// A timed write takes two generations: its end is on the path, even if a write on top has cancelled the timer.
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

  /// Notes that a node accepted this write while it held that stamp.
  mutating func wrote(_ stamp: Stamp, onTopOf held: Stamp) {
    link(stamp, to: held.end ?? held)
    noteEnd(of: held)
  }

  /// Links a timed stamp to its end.
  mutating func noteEnd(of stamp: Stamp) { if let end = stamp.end { link(end, to: stamp) } }

  private mutating func link(_ stamp: Stamp, to parent: Stamp) {
    if parents[stamp]?.contains(parent) != true { parents[stamp, default: []].append(parent) }
  }

  /// Notes that nodes may hold this stamp, as when a client has asked for it.
  mutating func mayHold(_ stamp: Stamp) { written.insert(stamp) }

  func wasWritten(_ stamp: Stamp) -> Bool { written.contains(stamp) }

  /// The greatest stamp so far whose generation is below this one.
  func greatest(below generation: UInt64) -> Stamp? { written.filter { $0.generation < generation }.max() }

  /// Notes a forced write. It has no base, so every path ends there.
  mutating func forced(_ stamp: Stamp) { brought.insert(stamp) }

  /// Notes a stamp that a notify brought. If no node wrote it, it comes from outside.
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
      // A stamp of unknown origin ends the path.
      guard current.allSatisfy({ !brought.contains($0) && parents[$0] != nil }) else {
        way.begin = earlier
        return way
      }
      current = Set(current.flatMap { parents[$0] ?? [] })
      earlier -= 1
      way.stamps[earlier] = current
    }
    return way
  }

  /// Whether one stamp was certainly written on top of the other, directly or by way of others.
  func isWritten(_ stamp: Stamp, onTopOf other: Stamp) -> Bool {
    stamp.generation > other.generation && way(to: stamp, from: other.generation).passes(other) == true
  }

  /// Whether a lineage cannot tell two stamps of one generation apart, which happens to one pair in 65,535.
  var hasCollision: Bool {
    Dictionary(grouping: written.union(parents.keys), by: \.generation).values.contains { stamps in
      Set(stamps.map { Lineage.hash(of: $0) }).count < stamps.count
    }
  }
}
