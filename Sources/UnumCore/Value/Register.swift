// This node's copy of the value: the stamp, its lineage, and the account of the writes that this node accepted.
//
// The greater stamp wins, whatever its lineage says: the order must not depend on what a node happens to know. The
// lineage only says what the winner replaced (see `OwnWrites`).
//
// Rejected: counting a write as lost when a later generation replaces it before any member was known to hold it. That
// rule reported false losses, and missed the loser of every ordinary partition, because its own side held that write.

/// This node's stamp and the account of its own writes.
package struct Register: Equatable, Sendable {
  private var held: Write
  /// When this stamp became ours: a member that we have heard from since then and holds an older one is behind.
  private(set) var changed: Instant
  /// How many client writes were accepted. It never falls.
  package private(set) var sets: UInt64 = 0
  package private(set) var ownWrites = OwnWrites()
  /// What led to `latest`.
  private(set) var ancestry: Ancestry
  /// How often this node gave up a stamp that no clock allows.
  package private(set) var retractions: UInt64 = 0
  /// The last generation for which two values were reported.
  private var tiedGeneration: UInt64?
  /// Our latest write, while the disk does not have it: nobody may see it yet, and the next write is made on top of it.
  private var hidden: Write?
  /// What the hidden writes were made on top of. Others may show us something greater meanwhile that is still below
  /// them: it will lose to them, unless the disk fails.
  private var base: Write?

  /// What merging a stamp did.
  enum Outcome: Equatable {
    /// It is older than ours or the same: nothing changed.
    case known
    /// The stamp is ours now, and replaces the one in `after`; the verdict says what that means for our own writes, if
    /// anything.
    case adopted(after: Stamp, OwnWrites.Verdict?)
  }

  /// - Parameter restored: what this node held when it last ran, or what every node holds before anyone has written.
  init(_ restored: Write = .initial, at now: Instant) {
    held = restored
    ancestry = Ancestry(of: restored)
    changed = now
  }

  package var stamp: Stamp { held.stamp }
  /// What the stamp was written on top of.
  var lineage: Lineage { held.lineage }
  /// What the next write is made on top of.
  package var latest: Write { hidden ?? held }

  /// Writes a value on top of the latest one; nil when that would pass the ceiling.
  /// - Parameter isHidden: whether nobody may see it before `show`.
  mutating func set(_ value: Int64, isHidden: Bool = false, ceiling: UInt64, at now: Instant) -> Write? {
    let latest = latest
    guard latest.generation < ceiling else { return nil }
    let new = latest.next(value)
    ownWrites.wrote(new)
    ancestry.follow(new)
    if isHidden {
      if hidden == nil { base = latest }
      hidden = new
    } else {
      sets += 1
      hold(new, at: now)
    }
    return new
  }

  /// The disk has this many hidden writes, so they are accepted now.
  mutating func accepted(_ count: Int) { sets += UInt64(count) }

  /// The disk has this write of ours.
  /// - Returns: whether this is news: others may have written more meanwhile.
  mutating func show(_ write: Write, at now: Instant) -> Bool {
    if let hidden, hidden.stamp <= write.stamp { (self.hidden, base) = (nil, nil) }
    // Another stamp may have replaced this write before the disk had it, and later ones are on top of that.
    if let below = base, below.stamp < write.stamp { base = write }
    guard write.stamp > stamp else { return false }
    hold(write, at: now)
    return true
  }

  /// The disk failed before it confirmed these writes of ours. They may appear after a restart.
  /// - Returns: what that means for our earlier writes, if another stamp has replaced them meanwhile.
  mutating func withdraw(_ writes: [Stamp], at now: Now) -> OwnWrites.Verdict? {
    ownWrites.withdraw(writes)
    if hidden != nil { ancestry.follow(held) }
    defer { (hidden, base) = (nil, nil) }
    guard let base, stamp > base.stamp else { return nil }
    return ownWrites.replace(base, by: held, at: now)
  }

  private mutating func hold(_ write: Write, at now: Instant) {
    held = write
    changed = now
  }

  /// Keeps the greater of our stamp and another's.
  ///
  /// - Parameters:
  ///   - ancestors: the lineage that came with it.
  ///   - wall: microseconds since 1970, to date a loss.
  mutating func merge(_ other: Stamp, _ ancestors: Lineage = .unknown, at now: Instant, wall: UInt64) -> Outcome {
    let latest = latest
    var verdict: OwnWrites.Verdict?
    if other > latest.stamp {
      verdict = ownWrites.replace(latest, by: Write(other, ancestors), at: Now(monotonic: now, wall: wall))
      ancestry.follow(Write(other, ancestors))
      (hidden, base) = (nil, nil)
    }
    guard other > stamp else {
      // A notify of the original program may have brought the stamp before its writer's own datagram did.
      if lineage == .unknown, other == stamp, ancestors != .unknown {
        held.lineage = ancestors
        if hidden == nil { ancestry.follow(held) }
      }
      return .known
    }
    let previous = stamp
    hold(Write(other, ancestors), at: now)
    return .adopted(after: previous, verdict)
  }

  /// Decides the fate of contested writes, where the evidence allows it or the time is up.
  /// - Parameter stored: what the disk has; nil without a disk.
  mutating func judge(by evidence: Losses.Evidence, stored: Stamp?) -> OwnWrites.Verdict {
    ownWrites.judge(by: evidence, upTo: stored ?? stamp)
  }

  /// Holds this stamp in place of a greater one.
  mutating func giveUp(for other: Stamp, at now: Instant) -> OwnWrites.Verdict {
    hold(Write(other), at: now)
    ancestry.follow(held)
    (hidden, base) = (nil, nil)
    retractions += 1
    return ownWrites.giveUp(for: other)
  }

  /// Whether all members held this stamp once.
  var isSettled: Bool { ownWrites.settledGeneration >= stamp.generation }

  /// All members hold this stamp, so every later write is on top of it. Hidden writes may not be: we wait for our own,
  /// and notice those of other nodes when they arrive (`OwnWrites.unsettle`).
  mutating func settle() {
    if hidden == nil { ownWrites.settle(stamp.generation) }
  }

  /// Whether this stamp shows a second value in our generation that was not reported yet.
  mutating func isNewTie(_ other: Stamp) -> Bool {
    guard other.generation == stamp.generation, other.value != stamp.value, other.generation != 0,
      tiedGeneration != other.generation
    else { return false }
    tiedGeneration = other.generation
    return true
  }
}
