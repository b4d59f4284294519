// Tracks the writes that this node accepted: each leads to the present stamp, was overwritten, was replaced by a later
// forced write, or is unknown.
//
// Where the greatest stamp wins, a write that loses to a concurrent one leaves no trace in the value. But we can detect
// it: the write is no longer among the ancestors of our stamp (`Ancestry`). If the new stamp's lineage does not reach
// back to the write, its outcome is unknown.
//
// Only plain writes count as replaced. Clocks may be wrong, so a forced write that is not kept (`ForcedWriteTracker`)
// is always overwritten or unknown.
//
// We report an outcome at once and never revise it, although a branch on top of an overwritten write may win in the
// end. We track a write even after all members hold it, because a node that started in a partition knows only some.

/// Counts a node's own writes by outcome. Its counts only grow, and no write is in two.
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
    assert(plain.recent.last.map { $0.stamp < write.stamp } ?? true, "writes are accepted in the order of their stamps")
    accepted += 1
    guard write.lineage.isForced else { return plain.append(PlainWrite(stamp: write.stamp, time: time)) }
    forced.append(ForcedWriteTracker(write.stamp))
  }

  /// Classifies and forgets the writes that the latest stamp is no longer known to keep.
  mutating func judge(_ ancestry: Ancestry, held: StampWithLineage, clock: UInt64) -> Losses {
    var losses = Losses(lastReplaced: replace(ancestry, clock: clock))
    forced.judge(into: &losses) { ($0.write, $0.update(ancestry, held: held)) }
    plain.judge(into: &losses) { ($0.stamp, ancestry.stillContains(Lineage.Ancestor($0.stamp))) }
    overwritten += UInt64(losses.overwritten.count)
    unknown += losses.unknown
    assert(overwritten + unknown + replaced <= accepted)
    return losses
  }

  /// Counts all writes that were kept so far as unknown.
  mutating func forgetAll() -> Losses {
    let count = plain.removeFirst(plain.recent.count) + forced.removeFirst(forced.recent.count)
    unknown += count
    return Losses(unknown: count)
  }

  /// Counts as replaced the plain writes that came before a forced write, and returns the last. Its ancestors did. For
  /// others we take its generation as its time, unless that is still in our future, which shows that the clocks differ.
  /// Later writes on another side of a partition lose too, but not by intent, so `judge` reports them.
  private mutating func replace(_ ancestry: Ancestry, clock: UInt64) -> Stamp? {
    let generation = ancestry.forcedGeneration
    let isPast = generation <= clock + ForcedWrite.tolerance
    let earlier = plain.recent.prefix { write in
      guard write.stamp.generation < generation else { return false }
      return isPast && write.time <= generation || ancestry.stillContains(Lineage.Ancestor(write.stamp)) == true
    }
    guard let last = earlier.last else { return nil }
    replaced += plain.removeFirst(earlier.count)
    return last.stamp
  }
}

/// Our writes of one kind that the latest stamp keeps.
private struct KeptWrites<Entry: Equatable & Sendable>: Equatable, Sendable {
  /// The latest writes, oldest first: as many as a stamp and its lineage can identify.
  private(set) var recent: [Entry] = []
  /// How many writes came before `recent`. No lineage names them, so they all have the same outcome.
  private var older: UInt64 = 0

  mutating func append(_ write: Entry) {
    if recent.count > Lineage.reach {
      recent.removeFirst()
      older += 1
    }
    recent.append(write)
  }

  /// Removes the first recent writes and all older ones, and returns how many those were.
  mutating func removeFirst(_ count: Int) -> UInt64 {
    recent.removeFirst(count)
    return exchange(&older, with: 0) + UInt64(count)
  }

  /// Moves the writes that are not known to be kept to `losses`.
  mutating func judge(into losses: inout OwnWriteOutcomes.Losses, _ verdict: (inout Entry) -> (Stamp, Bool?)) {
    for index in recent.indices.reversed() {
      let (stamp, isKept) = verdict(&recent[index])
      guard isKept != true else { continue }
      if isKept == nil { losses.unknown += 1 } else { losses.overwritten.insert(stamp, at: 0) }
      if index == 0 { losses.unknown += exchange(&older, with: 0) }
      recent.remove(at: index)
    }
  }
}
