// What happened to the writes that this node accepted: they are kept, contested, lost, or unknown.
//
// A write that loses to a concurrent one vanishes without a trace from the value itself; that cannot be helped where
// the greatest stamp wins, but it can be told. When another stamp takes the place of ours, the lineages of both say
// where their histories part (`Fork`): our writes from there on are contested. If the lineages do not reach that far,
// nobody can know, and that is counted too.
//
// If somebody wrote on top of a contested write elsewhere, and that branch wins later, the write is kept. Otherwise it
// is lost (`Losses`). Once all members hold our stamp, every later write is on top of it, and the writes that led to it
// are settled.
//
// Only the last few generations are remembered write by write. No lineage names anything older, so all writes before
// them share one fate, and a count is enough, however many there are. Rejected: forgetting settled writes altogether (a
// rare stamp shows that not all members were asked, and then those writes would be lost silently).

/// The account of a node's own writes.
package struct OwnWrites: Equatable, Sendable {
  /// What another stamp, or a roll call, changed.
  struct Verdict: Equatable, Sendable {
    var contested: [Stamp] = []
    /// Contested writes that were kept after all.
    var kept: [Stamp] = []
    var lost: [LostWrite] = []
    /// How many writes nobody can judge any longer.
    var unknown: UInt64 = 0
  }

  /// The writes that did not lead to the present stamp.
  package private(set) var losses = Losses()
  /// How many writes nobody can judge. It only grows.
  package private(set) var unknown: UInt64 = 0

  /// Our latest writes that led to the present stamp, oldest first. If two of them came back after a loss, one need not
  /// have led to the other.
  private var recent: [Write] = []
  /// How many of our writes came before those.
  private var older: UInt64 = 0
  private var olderSettled: UInt64 = 0
  /// Up to this generation, all members held what we hold.
  package private(set) var settledGeneration: UInt64 = 0

  /// For how many generations we remember each write: a stamp names our writes up to eight generations back, and the
  /// lineage of such a write says which of the eight before it led to it. Among nodes that change sides again and
  /// again, one loss in 300,000 is still missed; with half of this memory, one in 65,000.
  private static let memory = 2 * Lineage.reach

  /// This write of ours is the present stamp.
  mutating func wrote(_ write: Write) {
    if recent.isEmpty { recent.reserveCapacity(Int(OwnWrites.memory) + 2) }
    recent.append(write)
    forgetNames(before: write.generation)
  }

  /// Withdraws writes that nobody has seen. They may appear after a restart, as writes of another process.
  mutating func withdraw(_ writes: [Stamp]) {
    let before = recent.count
    recent.removeAll { writes.contains($0.stamp) }
    let named = before - recent.count + writes.count { losses.remove($0) }
    // The others had become too old to be remembered one by one.
    older -= min(older, UInt64(max(0, writes.count - named)))
  }

  /// Decides the fate of contested writes, where the evidence allows it or the time is up.
  /// - Parameter accepted: greater writes still wait for the disk.
  mutating func judge(by evidence: Losses.Evidence, upTo accepted: Stamp) -> Verdict {
    let lost = losses.declare(by: evidence, upTo: accepted)
    let expired = losses.abandon { $0.replaced < evidence.expiry }
    unknown += expired
    return Verdict(lost: lost, unknown: expired)
  }

  /// All members hold our stamp, which has this generation.
  mutating func settle(_ generation: UInt64) {
    settledGeneration = generation
    olderSettled += older
    older = 0
  }

  /// A greater stamp takes the place of ours.
  ///
  /// - Returns: what that changes; nil if it was written on top of ours, as it nearly always is.
  mutating func replace(_ old: Write, by new: Write, at now: Now) -> Verdict? {
    defer { forgetNames(before: new.generation) }
    let isOnTop = new.isOnTop(of: old.stamp)
    let replaced = losses.withinReach(of: new)
    if isOnTop, replaced.isEmpty { return nil }
    var verdict = Verdict()
    restoreNamed(replaced, by: new, &verdict)
    if !isOnTop {
      var fork = Fork(new, from: old)
      // The node that wrote it may have known fewer of our stamp's ancestors than we do.
      var named = recent.last { new.isOnTop(of: $0.stamp) }
      if let last = named, last.generation >= fork.generation {
        fork = Fork(generation: last.generation + 1, isCommonBefore: true)
      } else {
        named = nil
      }
      if fork.generation <= settledGeneration {
        // All members held something else there. So not all were asked, or one started over.
        if fork.isCommonBefore || !new.lineage.isWhole { unsettle(from: fork.generation) } else { unsettleAll() }
      }
      contest(by: new.stamp, at: now, &verdict) { write in
        write.generation >= fork.generation
          || named.map { write.generation < $0.generation && !$0.mayBeOnTop(of: write.stamp) } ?? false
      }
      if !fork.isCommonBefore { doubt(before: fork.generation, &verdict) }
    }
    unknown += verdict.unknown
    return verdict == Verdict() ? nil : verdict
  }

  /// A smaller stamp takes the place of ours, because ours was impossible: nobody can say what led to either.
  mutating func giveUp(for other: Stamp) -> Verdict {
    var verdict = Verdict()
    if other.generation < settledGeneration { unsettleAll() }
    doubt(before: .max, &verdict)
    unknown += verdict.unknown
    return verdict
  }

  // MARK: Fates

  /// Restores the replaced writes that the new stamp was written on top of.
  private mutating func restoreNamed(_ entries: [Losses.Entry], by new: Write, _ verdict: inout Verdict) {
    let named = entries.map(\.loss.write).filter { new.isOnTop(of: $0.stamp) }.max { $0.stamp < $1.stamp }
    guard let named else { return }
    for entry in entries {
      let (write, winner) = (entry.loss.write, entry.loss.winner)
      // The lineage of our own write reaches further back than that of the new stamp. Where it has no entry, a write
      // counts as an ancestor of ours if it was replaced only after ours was made.
      let led = write.stamp < named.stamp && winner.generation >= named.generation && named.mayBeOnTop(of: write.stamp)
      guard led || new.isOnTop(of: write.stamp) else { continue }
      losses.remove(write.stamp)
      let index = recent.firstIndex { $0.stamp > write.stamp } ?? recent.count
      recent.insert(write, at: index)
      verdict.kept.append(write.stamp)
    }
    verdict.kept.sort()
  }

  /// Marks the writes that did not lead to the new stamp as contested.
  private mutating func contest(
    by winner: Stamp, at now: Now, _ verdict: inout Verdict, where isReplaced: (Write) -> Bool
  ) {
    for write in recent where isReplaced(write) {
      verdict.contested.append(write.stamp)
      let loss = LostWrite(write: write, winner: winner, noticed: now.wall)
      verdict.unknown += losses.contest(Losses.Entry(loss: loss, replaced: now.monotonic))
    }
    recent.removeAll(where: isReplaced)
  }

  /// Nobody knows which writes led to the new stamp before this generation. What all members held counts as kept, and
  /// what was declared lost stays lost.
  private mutating func doubt(before generation: UInt64, _ verdict: inout Verdict) {
    let settled = recent.count { $0.generation <= settledGeneration }
    verdict.unknown += older + UInt64(recent.count - settled) + losses.abandon { $0.loss.write.generation < generation }
    olderSettled += UInt64(settled)
    older = 0
    recent.removeAll(keepingCapacity: true)
  }

  /// From this generation on, nothing is settled after all.
  private mutating func unsettle(from generation: UInt64) { settledGeneration = max(generation, 1) - 1 }

  /// Nothing is settled.
  private mutating func unsettleAll() {
    older += olderSettled
    olderSettled = 0
    settledGeneration = 0
  }

  /// Counts the writes that are too old to be judged one by one.
  private mutating func forgetNames(before generation: UInt64) {
    while let first = recent.first, first.generation + OwnWrites.memory < generation {
      recent.removeFirst()
      if first.generation <= settledGeneration { olderSettled += 1 } else { older += 1 }
    }
  }
}
