// Tracks the writes that this node accepted: each leads to the present stamp, was overwritten, or is unknown.
//
// Where the greatest stamp wins, a write that loses to a concurrent one leaves no trace in the value. But we can detect
// it: the write is no longer among the ancestors of our stamp (`Ancestry`). If the new stamp's lineage does not reach
// back to the write, its outcome is unknown.
//
// We report an outcome at once and never revise it, although a branch on top of an overwritten write may win in the
// end. The exact number of lost writes is all accepted writes minus the rise of the generation. We keep tracking a
// write that all members hold, because a node that started within a partition does not know all members.

/// Counts a node's own writes by outcome. Its counts only grow, and no write is in both.
package struct OwnWriteOutcomes: Equatable, Sendable {
  /// The writes of ours that a new stamp has overwritten, or left unknown.
  struct Losses: Equatable, Sendable {
    var overwritten: [Stamp] = []
    var unknown: UInt64 = 0
  }

  package private(set) var accepted: UInt64 = 0
  package private(set) var overwritten: UInt64 = 0
  package private(set) var unknown: UInt64 = 0

  /// Our latest writes that led to the present stamp, oldest first.
  private var recent: [Stamp] = []
  /// How many of our writes came before `recent`. No lineage names them, so they all have the same outcome.
  private var older: UInt64 = 0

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

  /// Classifies and forgets the writes that are no longer known to lead to the present stamp.
  /// - Parameter isAncestor: whether a write led to that stamp; nil if we cannot tell.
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
