// What really happened to each write: the ground truth for a node's account of lost writes and of copies.
//
// A node sees hashes of the last few writes. The simulation sees every write, and its *base*: the write that the node
// held when it made the new one. So the history of the value is a tree. Writes are told apart by their tags, and never
// by their values, because a switch has only two of those.
//
// A timed write takes two generations: its own, and that of its end (the write that follows when the timer runs out).
// The end is on the path even if a later write has cancelled the timer. A stamp from outside has no base.

internal import UnumCore

/// Which stamps were written, and which writes were made on top of which others.
struct WriteHistory {
  private var written: Set<Stamp> = [.initial]
  /// The base of each write. There are several only if twins have drawn the same tag, or timed stamps from outside have
  /// the same end.
  private var bases: [TaggedStamp: Set<TaggedStamp>] = [:]
  /// The greatest generation that some node has forced.
  private(set) var greatestForcedGeneration: UInt64 = 0
  /// The bases of writes that wait for a disk. They count at once, because the next process may start with such a write.
  private var pendingBases: [TaggedStamp: TaggedStamp] = [:]

  /// Records that a node accepted this write on top of this base.
  mutating func recordWrite(_ write: TaggedStamp, onTopOf base: TaggedStamp) {
    bases[write, default: []].insert(base.end ?? base)
    linkEnd(of: base)
  }

  /// Records that a node has made this write, and waits for its disk. Other waiting writes may lie between it and `base`.
  mutating func recordPendingWrite(_ write: TaggedStamp, onTopOf base: TaggedStamp) {
    pendingBases[write] = base.end ?? base
    linkEnd(of: base)
  }

  /// Links a timed write to its end.
  mutating func linkEnd(of write: TaggedStamp) {
    if let end = write.end { bases[end, default: []].insert(write) }
  }

  mutating func recordForced(_ stamp: Stamp) {
    greatestForcedGeneration = max(greatestForcedGeneration, stamp.generation)
  }

  /// Records that nodes may hold this stamp, as when a client has asked for it.
  mutating func allow(_ stamp: Stamp) { written.insert(stamp) }

  func wasWritten(_ stamp: Stamp) -> Bool { written.contains(stamp) }

  /// The greatest stamp so far whose generation is below this one.
  func greatest(below generation: UInt64) -> Stamp? { written.filter { $0.generation < generation }.max() }

  private func knownBases(of write: TaggedStamp) -> Set<TaggedStamp> {
    if let accepted = bases[write] { return accepted }
    guard let pending = pendingBases[write] else { return [] }
    return [pending]
  }

  /// Adds a write and its ancestors to a set. The set must have the ancestors of its present elements already.
  /// - Parameter least: where to stop. Lesser ancestors are left out.
  /// - Returns: false if the path has a gap: a node's write that was never recorded, because its result was wrong.
  func insertPath(to write: TaggedStamp, from least: TaggedStamp, into writes: inout Set<TaggedStamp>) -> Bool {
    var unvisited = [write]
    while let next = unvisited.popLast() {
      guard next >= least, writes.insert(next).inserted else { continue }
      let bases = knownBases(of: next)
      let isFromNode = next.tag != 0
      if bases.isEmpty, isFromNode, next > least { return false }
      unvisited += bases
    }
    return true
  }

  /// Whether some path back from `later` may pass `write`, which includes that they are the same.
  func mayBe(_ later: TaggedStamp, onTopOf write: TaggedStamp) -> Bool {
    var path: Set<TaggedStamp> = []
    let isPathKnown = insertPath(to: later, from: write, into: &path)
    return !isPathKnown || path.contains(write)
  }

  /// Whether `later` is certain to keep `write`: it has the same value and timer, or every path back passes the write.
  func certainlyKeeps(_ write: TaggedStamp, in later: TaggedStamp) -> Bool {
    if later >= write, later.stamp.hasSameContent(as: write.stamp) { return true }
    var next = later
    while next > write {
      let candidates = knownBases(of: next)
      guard candidates.count == 1, let base = candidates.first, base < next else { return false }
      next = base
    }
    return next == write
  }

  /// Whether two writes of one generation have the same `Lineage` hash, as one pair in 65,535 does. Nodes cannot tell
  /// such writes apart.
  var hasHashCollision: Bool {
    let writes = Set(bases.keys).union(pendingBases.keys).union(written.map { TaggedStamp($0) })
    let names = Set(writes.map { [$0.stamp.generation, UInt64(Lineage.hash(of: $0))] })
    return names.count < writes.count
  }
}
