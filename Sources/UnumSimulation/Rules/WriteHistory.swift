// What really happened to each write: the ground truth with which we compare a node's account of lost writes.
//
// A node sees hashes of the last few stamps. The simulation sees everything: a node writes on top of what it held. So
// the history of the value is a tree, and a write is lost when it is not on the path from the first stamp to the last.
//
// In two cases even the simulation cannot say whether a write was kept. If somebody outside brought a stamp, nobody
// knows what it was written on top of. And if two nodes wrote the same value in the same generation on top of different
// stamps, both of those led to the same stamp. So there are writes that were kept for certain, writes that were lost
// for certain, and others.
//
// A timed write takes two generations. Its end is a stamp on the path that nobody wrote, also if a write on top has
// cancelled the timer.

internal import UnumCore

/// Which stamps were written, and on top of which others.
struct WriteHistory {
  private var written: Set<Stamp> = [.initial]
  /// Two nodes that write one value in one generation make one stamp, perhaps on top of different ones.
  private var parents: [Stamp: [Stamp]] = [:]
  /// Stamps that somebody outside brought.
  private var brought: Set<Stamp> = []

  /// A node accepted this write while it held that stamp.
  mutating func wrote(_ stamp: Stamp, onTopOf held: Stamp) {
    link(stamp, to: held.end ?? held)
    noteEnd(of: held)
  }

  /// If this stamp is timed, its end follows it.
  mutating func noteEnd(of stamp: Stamp) { if let end = stamp.end { link(end, to: stamp) } }

  private mutating func link(_ stamp: Stamp, to parent: Stamp) {
    if parents[stamp]?.contains(parent) != true { parents[stamp, default: []].append(parent) }
  }

  /// A client asked for this stamp, so nodes may hold it.
  mutating func mayHold(_ stamp: Stamp) { written.insert(stamp) }

  func wasWritten(_ stamp: Stamp) -> Bool { written.contains(stamp) }

  /// A notify brought this stamp. If no node wrote it, somebody outside did.
  mutating func brought(_ stamp: Stamp) {
    written.insert(stamp)
    if parents[stamp] == nil { brought.insert(stamp) }
  }

  /// The stamps that may have led to one stamp, by generation.
  struct WritePath {
    fileprivate var stamps: [UInt64: Set<Stamp>]
    /// Nobody knows what came before this generation.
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
