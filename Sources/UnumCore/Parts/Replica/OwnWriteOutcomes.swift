// Tracks the writes that this node accepted: each leads to the present stamp, was overwritten, was replaced by a later
// forced write, or is unknown.
//
// Where the greatest stamp wins, a write that loses to a concurrent one leaves no trace in the value. But we can detect
// it: the write is no longer among the ancestors of our stamp (`Ancestry`). If the new stamp's lineage does not reach
// back to the write, its outcome is unknown.
//
// We report an outcome at once and never revise it, although a branch on top of an overwritten write may win in the
// end. We track a write even after all members hold it, because a node that started in a partition knows only some.

/// Counts a node's own writes by outcome. Its counts only grow, and no write is in two.
package struct OwnWriteOutcomes: Equatable, Sendable {
  /// The writes of ours that a new stamp has overwritten, or left unknown.
  struct Losses: Equatable, Sendable {
    var overwritten: [Stamp] = []
    var unknown: UInt64 = 0
  }

  package private(set) var accepted: UInt64 = 0
  package private(set) var overwritten: UInt64 = 0
  package private(set) var unknown: UInt64 = 0
  package private(set) var replaced: UInt64 = 0

  private struct OwnWrite: Equatable, Sendable {
    let stamp: Stamp
    /// When we accepted the write, in milliseconds since 1970.
    let time: UInt64
  }

  /// Our latest writes that led to the present stamp, oldest first.
  private var recent: [OwnWrite] = []
  /// How many of our writes came before `recent`. No lineage names them, so they all have the same outcome.
  private var older: UInt64 = 0

  mutating func accept(_ write: Stamp, at time: UInt64) {
    assert(recent.last.map { $0.stamp < write } ?? true, "writes are accepted in the order of their stamps")
    accepted += 1
    // Keep only as many writes as a stamp and its lineage can identify.
    if recent.count > Lineage.reach {
      recent.removeFirst()
      older += 1
    }
    recent.append(OwnWrite(stamp: write, time: time))
  }

  /// Counts as replaced the writes that were made before a forced write, whose generation is its time. Later writes on
  /// another side of a partition lose too, but not by intent, so `judge` reports them.
  mutating func replace(before forced: UInt64) {
    let count = recent.prefix { $0.stamp.generation < forced && $0.time <= forced }.count
    guard count > 0 else { return }
    replaced += exchange(&older, with: 0) + UInt64(count)
    recent.removeFirst(count)
  }

  /// Classifies and forgets the writes that are no longer known to lead to the present stamp.
  /// - Parameter isAncestor: whether a write led to that stamp; nil if we cannot tell.
  mutating func judge(_ isAncestor: (Stamp) -> Bool?) -> Losses {
    var losses = Losses()
    if let oldest = recent.first, isAncestor(oldest.stamp) != true {
      losses.unknown = older
      older = 0
    }
    recent.removeAll { write in
      switch isAncestor(write.stamp) {
      case true?: return false
      case false?: losses.overwritten.append(write.stamp)
      case nil: losses.unknown += 1
      }
      return true
    }
    overwritten += UInt64(losses.overwritten.count)
    unknown += losses.unknown
    assert(overwritten + unknown + replaced <= accepted)
    return losses
  }
}
