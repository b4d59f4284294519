// Tracks the writes that this node accepted: each is *kept*, *overwritten* by a concurrent write, *replaced* on purpose
// by a later forced write, or *unknown*.
//
// Where the greatest stamp wins, a write that loses to a concurrent one leaves no trace in the value. But we can detect
// it. A write, plain or forced, is kept by:
//
// - whatever was written on top of it (see `Ancestry`);
// - a *repetition* that this node has held since it accepted the write: a greater write with the same value and timer;
// - whatever keeps one of those.
//
// Without repetitions, hosts that all write one value at once would report each other's writes as collisions. A
// repetition that this node never held does not count, because it may have been made and undone long before our write.
//
// If the new stamp's lineage does not reach back to a write that is not kept, the write's outcome is unknown. Only
// plain writes count as replaced. Forced writes are ordered by clocks, which may be wrong, so we cannot tell that one
// was meant to replace another.
//
// We report an outcome at once and never revise it, although a branch on top of an overwritten write may win in the
// end. Even a write that all known members hold can lose to the write of a member that we have not met yet, so we keep
// tracking it.

/// Counts a node's own writes by outcome. Its counts only grow, and no write has two outcomes.
package struct OwnWriteOutcomes: Sendable {
  /// The writes of ours that a new stamp has overwritten, replaced, or left unknown.
  struct Losses: Equatable, Sendable {
    var overwritten: [Stamp] = []
    var unknown: UInt64 = 0
    /// The last of the plain writes that a forced one has replaced.
    var lastReplaced: Stamp?
  }

  private enum Role: Equatable, Sendable {
    /// A plain write of ours that is kept so far, with the time of its acceptance in milliseconds since 1970. Can move
    /// to: `keeper`.
    case plain(acceptedAt: UInt64)
    /// A forced write of ours that is kept so far. Can move to: `keeper`.
    case forced
    /// A write that awaits no outcome: a repetition, or a write of ours that has its outcome.
    case keeper
  }

  private struct Entry: Sendable {
    let write: TaggedStamp
    var role: Role
  }

  package private(set) var accepted: UInt64 = 0
  package private(set) var overwritten: UInt64 = 0
  package private(set) var unknown: UInt64 = 0
  package private(set) var replaced: UInt64 = 0

  /// Our latest writes and their repetitions, oldest first. Each entry keeps the writes before it that await an outcome.
  private var entries: [Entry] = []
  /// How many kept writes came before `entries`. Every entry keeps them.
  private var olderPlain: UInt64 = 0
  private var olderForced: UInt64 = 0

  /// Adds a write of ours, which must have been made on top of our latest write.
  mutating func accept(_ write: StampWithLineage, at time: UInt64) {
    accepted += 1
    append(Entry(write: write.tagged, role: write.lineage.isForced ? .forced : .plain(acceptedAt: time)))
  }

  /// Adds a write that keeps all of ours that are kept so far, although it was not made on top of them.
  mutating func addRepetition(_ write: TaggedStamp) {
    if !entries.isEmpty { append(Entry(write: write, role: .keeper)) }
  }

  /// Whether this is one of our latest writes, and is kept so far.
  func isKept(_ write: TaggedStamp) -> Bool { entries.contains { $0.write == write && $0.role != .keeper } }

  /// Counts the writes that are now overwritten, replaced or unknown.
  /// - Parameter latest: the write to which `ancestry` leads.
  mutating func takeLosses(_ ancestry: Ancestry, latest: TaggedStamp, clock: UInt64) -> Losses {
    guard !entries.isEmpty else { return Losses() }
    var losses = Losses(lastReplaced: countReplacedWrites(ancestry, clock: clock))
    let isAncestor = { (entry: Entry) in ancestry.stillContains(Lineage.Ancestor(entry.write)) == true }
    if let lastKept = entries.lastIndex(where: { isAncestor($0) || latest.repeats($0.write) }) {
      addLosses(from: lastKept + 1, ancestry, to: &losses)
      if !isAncestor(entries[lastKept]) { addRepetition(latest) }
    } else {
      addLosses(from: 0, ancestry, to: &losses)
      losses.unknown += removeAll()
    }
    overwritten += UInt64(losses.overwritten.count)
    unknown += losses.unknown
    assert(overwritten + unknown + replaced <= accepted)
    return losses
  }

  /// Counts all writes that were kept so far as unknown.
  mutating func forgetAll() -> Losses {
    let count = removeAll()
    unknown += count
    return Losses(unknown: count)
  }

  /// Adds our writes from this entry on to the losses.
  private mutating func addLosses(from start: Int, _ ancestry: Ancestry, to losses: inout Losses) {
    for index in start..<entries.count where entries[index].role != .keeper {
      let entry = entries[index]
      if ancestry.excludes(entry.write, isForced: entry.role == .forced) {
        losses.overwritten.append(entry.write.stamp)
      } else {
        losses.unknown += 1
      }
      entries[index].role = .keeper
    }
  }

  /// Counts as replaced the plain writes that came before the last forced write, and returns the last of them.
  ///
  /// A write came before if it is an ancestor of the forced write, or was accepted at an earlier time. A write that was
  /// accepted later, across a partition, also loses to the forced write. Nobody intended that loss, so it does not
  /// count as replaced.
  private mutating func countReplacedWrites(_ ancestry: Ancestry, clock: UInt64) -> Stamp? {
    // A forced write's generation is its wall-clock time. If that is still in our future, the clocks differ.
    let forcedAt = ancestry.forcedGeneration
    let canCompareTimes = forcedAt <= clock + ForcedWrite.tolerance
    var lastReplaced: Stamp?
    for index in entries.indices {
      guard case .plain(let acceptedAt) = entries[index].role else { continue }
      let write = entries[index].write
      guard write.stamp.generation < ancestry.forcedGeneration else { break }
      let wasAcceptedEarlier = canCompareTimes && acceptedAt <= forcedAt
      guard wasAcceptedEarlier || ancestry.stillContains(Lineage.Ancestor(write)) == true else { break }
      entries[index].role = .keeper
      replaced += 1 + exchange(&olderPlain, with: 0)
      lastReplaced = write.stamp
    }
    return lastReplaced
  }

  private mutating func append(_ entry: Entry) {
    if entries.count == OwnWriteOutcomes.capacity {
      switch entries.removeFirst().role {
      case .plain: olderPlain += 1
      case .forced: olderForced += 1
      case .keeper: break
      }
    }
    entries.append(entry)
  }

  /// Forgets all writes, and returns how many of them awaited an outcome.
  private mutating func removeAll() -> UInt64 {
    let recentCount = exchange(&entries, with: []).count { $0.role != .keeper }
    return UInt64(recentCount) + exchange(&olderPlain, with: 0) + exchange(&olderForced, with: 0)
  }

  /// Room for the nine writes that a stamp and its lineage can name, and for repetitions by two dozen hosts. With fewer
  /// entries, more outcomes would be unknown. More would make each write slower.
  private static let capacity = 32
}
