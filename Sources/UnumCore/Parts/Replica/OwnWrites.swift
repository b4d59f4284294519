// What a node saw of the writes that it accepted: each leads to the present stamp, or was overwritten, or we cannot
// tell.
//
// A write that loses to a concurrent one vanishes without a trace from the value itself. That cannot be helped where
// the greatest stamp wins, but it can be detected: the write is no longer among the ancestors of our stamp
// (`Ancestry`). If the new stamp's lineage does not reach back to the write, we cannot tell.
//
// We report that at once, and never revise it, although somebody may have written on top of an overwritten write, and
// that branch may win in the end. The exact number of lost writes is all accepted writes minus the rise of the
// generation. Rejected: asking all members before calling a write lost, which took up to a minute, and no longer
// following a write once all members hold it. A node that started within a partition does not know all members, and
// would lose its writes unnoticed.

/// Counts a node's own writes by outcome. Its counts only grow, and no write is in both.
package struct OwnWrites: Equatable, Sendable {
  /// What a new stamp did to our writes.
  struct Losses: Equatable, Sendable {
    var overwritten: [Stamp] = []
    var unknown: UInt64 = 0
  }

  package private(set) var accepted: UInt64 = 0
  package private(set) var overwritten: UInt64 = 0
  package private(set) var unknown: UInt64 = 0

  /// Our latest writes that led to the present stamp, oldest first.
  private var recent: [Stamp] = []
  /// How many writes led to the oldest of those. No lineage names them, so they all have the same outcome.
  private var older: UInt64 = 0

  /// A client's write is accepted.
  mutating func accept(_ write: Stamp) {
    assert(recent.last.map { $0 < write } ?? true, "writes are accepted in the order of their stamps")
    accepted += 1
    // A stamp can name a write of its own generation, and those of its lineage.
    if recent.count > Lineage.reach {
      recent.removeFirst()
      older += 1
    }
    recent.append(write)
  }

  /// Classifies the writes that are no longer known to lead to the present stamp, and forgets them.
  /// - Parameter isAncestor: whether a write led to it; nil if we cannot tell.
  mutating func judge(_ isAncestor: (Stamp) -> Bool?) -> Losses {
    var losses = Losses()
    if let oldest = recent.first, isAncestor(oldest) != true {
      losses.unknown = older
      older = 0
    }
    recent.removeAll { write in
      switch isAncestor(write) {
      case true?: return false
      case false?: losses.overwritten.append(write)
      case nil: losses.unknown += 1
      }
      return true
    }
    overwritten += UInt64(losses.overwritten.count)
    unknown += losses.unknown
    assert(overwritten + unknown <= accepted)
    return losses
  }
}
