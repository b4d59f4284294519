// Tracks the writes that this node accepted: each is *kept* (it led to the current stamp), *overwritten* by a
// concurrent write, *replaced* on purpose by a later forced write, or *unknown*.
//
// Where the greatest stamp wins, a write that loses to a concurrent one leaves no trace in the value. But we can detect
// it: the write is no longer among the ancestors of our stamp (`Ancestry`). If the new stamp's lineage does not reach
// back to the write, its outcome is unknown.
//
// Only plain writes count as replaced. Forced writes are ordered by clocks, which may be wrong, so we cannot tell that
// one was meant to replace another. A lost forced write is thus overwritten or unknown (see `ForcedWriteTracker`).
//
// We report an outcome at once and never revise it, although a branch on top of an overwritten write may win in the
// end. Even a write that all known members hold can lose to the write of a member that we have not met yet, so we keep
// tracking it.

/// Counts a node's own writes by outcome. Its counts only grow, and no write has two outcomes.
package struct OwnWriteOutcomes: Equatable, Sendable {
  /// The writes of ours that a new stamp has overwritten, replaced, or left unknown.
  struct Losses: Equatable, Sendable {
    var overwritten: [Stamp] = []
    var unknown: UInt64 = 0
    /// The last of the plain writes that a forced one has replaced.
    var lastReplaced: Stamp?
  }

  package private(set) var accepted: UInt64 = 0
  package private(set) var overwritten: UInt64 = 0
  package private(set) var unknown: UInt64 = 0
  package private(set) var replaced: UInt64 = 0

  private struct PlainWrite: Equatable, Sendable {
    let stamp: Stamp
    /// When we accepted the write, in milliseconds since 1970.
    let time: UInt64
  }

  private var plain = KeptWrites<PlainWrite>()
  private var forced = KeptWrites<ForcedWriteTracker>()

  mutating func accept(_ write: StampWithLineage, at time: UInt64) {
    if let previous = plain.recent.last {
      assert(previous.stamp < write.stamp, "writes are accepted in the order of their stamps")
    }
    accepted += 1
    if write.lineage.isForced {
      forced.append(ForcedWriteTracker(write.stamp))
    } else {
      plain.append(PlainWrite(stamp: write.stamp, time: time))
    }
  }

  /// Removes and counts the writes that are now overwritten, replaced or unknown.
  mutating func takeLosses(_ ancestry: Ancestry, current: StampWithLineage, clock: UInt64) -> Losses {
    let lastReplaced = removeReplacedWrites(ancestry, clock: clock)
    var losses = Losses(lastReplaced: lastReplaced)
    forced.removeLost(into: &losses) { tracker in
      (stamp: tracker.write, isKept: tracker.update(ancestry, current: current))
    }
    plain.removeLost(into: &losses) { write in
      (stamp: write.stamp, isKept: ancestry.stillContains(Lineage.Ancestor(write.stamp)))
    }
    overwritten += UInt64(losses.overwritten.count)
    unknown += losses.unknown
    assert(overwritten + unknown + replaced <= accepted)
    return losses
  }

  /// Counts all writes that were kept so far as unknown.
  mutating func forgetAll() -> Losses {
    let count = plain.forgetAll() + forced.forgetAll()
    unknown += count
    return Losses(unknown: count)
  }

  /// Counts as replaced the plain writes that came before the last forced write, and returns the last of them.
  ///
  /// A write came before if it is an ancestor of the forced write, or was accepted at an earlier time. A write that was
  /// accepted later, across a partition, also loses to the forced write. Nobody intended that loss, so it does not
  /// count as replaced.
  private mutating func removeReplacedWrites(_ ancestry: Ancestry, clock: UInt64) -> Stamp? {
    // A forced write's generation is its wall-clock time. If that is still in our future, the clocks differ.
    let forcedAt = ancestry.forcedGeneration
    let canCompareTimes = forcedAt <= clock + ForcedWrite.tolerance
    let earlier = plain.recent.prefix { write in
      guard write.stamp.generation < ancestry.forcedGeneration else { return false }
      if canCompareTimes, write.time <= forcedAt { return true }
      return ancestry.stillContains(Lineage.Ancestor(write.stamp)) == true
    }
    guard let last = earlier.last else { return nil }
    let forgottenCount = plain.forget(throughFirst: earlier.count)
    replaced += forgottenCount
    return last.stamp
  }
}

/// Our writes that are kept so far: either the plain ones or the forced ones.
private struct KeptWrites<Entry: Equatable & Sendable>: Equatable, Sendable {
  /// The latest writes, oldest first: as many as a stamp and its lineage can identify.
  private(set) var recent: [Entry] = []
  /// How many writes came before `recent`. No lineage names them, so they all have the same outcome.
  private var olderCount: UInt64 = 0

  mutating func append(_ write: Entry) {
    if recent.count > Lineage.reach {
      recent.removeFirst()
      olderCount += 1
    }
    recent.append(write)
  }

  /// Forgets the first `count` entries of `recent`, and all older writes. Returns how many writes that was.
  mutating func forget(throughFirst count: Int) -> UInt64 {
    recent.removeFirst(count)
    return exchange(&olderCount, with: 0) + UInt64(count)
  }

  /// Forgets all writes, and returns their number.
  mutating func forgetAll() -> UInt64 { forget(throughFirst: recent.count) }

  /// Moves the writes that are not known to be kept to `losses`. `isKept` is nil if the outcome is unknown.
  mutating func removeLost(
    into losses: inout OwnWriteOutcomes.Losses, _ verdict: (inout Entry) -> (stamp: Stamp, isKept: Bool?)
  ) {
    for index in recent.indices.reversed() {
      let (stamp, isKept) = verdict(&recent[index])
      switch isKept {
      case true?: continue
      case false?: losses.overwritten.insert(stamp, at: 0)
      case nil: losses.unknown += 1
      }
      // We know about the older writes only through `recent[0]`. Once it is lost, their outcome is unknown.
      if index == 0 { losses.unknown += exchange(&olderCount, with: 0) }
      recent.remove(at: index)
    }
  }
}
