// This node's copy of the value, and the rule by which copies merge: the greater stamp wins.
//
// A `Stamp` is a value with its generation, which grows with each write. Its `Lineage` holds hashes of the stamps that
// it was written on top of. The lineage never decides a merge, because all nodes must choose the same winner, however
// much history they know. It only tells a node whether its own writes have survived (see `OwnWriteOutcomes`).
//
// A stamp of generation 0 never wins. Nobody wrote it: it is the initial value from a node's own settings. If it could
// win, one node that starts with the default of 42 would overwrite a whole cluster's configured 0.
//
// A local write takes two steps, so that the disk can store it in between: `write` makes its stamp, and `accept` makes
// it visible.

package struct Register: Equatable, Sendable {
  /// The stamp that clients and other nodes see, with its lineage.
  private(set) var current: StampWithLineage
  /// When we adopted the current stamp. A member that has sent an older one since then is behind.
  private(set) var changedAt: Instant
  package private(set) var ownWrites = OwnWriteOutcomes()
  /// The history of `latest`.
  private(set) var ancestry: Ancestry
  /// How often this node has retracted a stamp (see `retract(to:at:)`).
  package private(set) var retractions: UInt64 = 0
  /// Our latest write, between `write` and `accept`.
  private var unaccepted: StampWithLineage?

  /// Starts with the write from the node's last run, or its initial value. `isAgreed` is true if there are voters.
  init(_ restored: StampWithLineage = .initial, isAgreed: Bool = false, at now: Instant) {
    current = restored
    ancestry = Ancestry(of: restored, isAgreed: isAgreed)
    changedAt = now
  }

  package var stamp: Stamp { current.stamp }
  package var lineage: Lineage { current.lineage }
  /// The write that the next one is made on top of.
  package var latest: StampWithLineage { unaccepted ?? current }

  /// Writes a value on top of the latest one. Nobody sees the write before `accept`.
  /// - Parameters:
  ///   - forcedGeneration: the generation of a `ForcedWrite`; nil for a plain write, which takes the next generation.
  ///   - ceiling: the greatest generation that members accept (see `GenerationCeiling`).
  /// - Returns: the write; nil if it would exceed the ceiling.
  mutating func write(
    _ value: Int64, timer: Stamp.Timer? = nil, forced forcedGeneration: UInt64? = nil, ceiling: UInt64
  ) -> StampWithLineage? {
    let write =
      if let forcedGeneration {
        latest.forcing(Stamp(generation: forcedGeneration, value: value, timer: timer))
      } else {
        latest.next(value, timer: timer)
      }
    guard write.stamp.lastGeneration <= ceiling else { return nil }
    ancestry.follow(write)
    unaccepted = write
    return write
  }

  /// Makes a write of ours visible, unless a greater stamp has arrived while the write waited for the disk.
  /// - Parameter clock: the wall clock in milliseconds.
  mutating func accept(_ write: StampWithLineage, at now: Instant, clock: UInt64 = 0) {
    ownWrites.accept(write, at: clock)
    if unaccepted?.stamp == write.stamp { unaccepted = nil }
    if write.stamp > stamp { adopt(write, at: now) }
  }

  /// Discards the writes that are not accepted yet, because the disk failed. They may appear after a restart.
  mutating func discardUnacceptedWrites() {
    if unaccepted != nil { ancestry.follow(current) }
    unaccepted = nil
  }

  /// Adopts another node's stamp if it is greater than ours and not of generation 0. Returns whether it did.
  mutating func merge(_ other: StampWithLineage, at now: Instant) -> Bool {
    guard other.generation > 0 else { return false }
    if other.stamp > latest.stamp {
      // Our next write goes on top of the other stamp, even if a write of ours still waits for the disk.
      ancestry.follow(other)
      unaccepted = nil
    }
    if other.stamp > stamp {
      adopt(other, at: now)
      return true
    }
    if other.stamp == stamp { fillInLineage(from: other) }
    return false
  }

  /// Adds the lineage to a stamp that first arrived without one, as it may through `/notify`.
  private mutating func fillInLineage(from other: StampWithLineage) {
    guard lineage == .unknown, other.lineage != .unknown else { return }
    current.lineage = other.lineage
    if unaccepted == nil { ancestry.follow(current) }
  }

  /// Returns the writes of ours that were lost since the last call.
  /// - Parameter clock: the wall clock in milliseconds. Needed only if another node's stamp was merged meanwhile.
  mutating func takeLosses(clock: UInt64 = 0) -> OwnWriteOutcomes.Losses {
    ownWrites.takeLosses(ancestry, current: current, clock: clock)
  }

  /// Replaces a stamp that is above the ceiling, because our clock was wrong, with a lesser one.
  /// The ancestry is lost, so the outcomes of our writes become unknown.
  mutating func retract(to other: Stamp, at now: Instant) -> OwnWriteOutcomes.Losses {
    adopt(StampWithLineage(other), at: now)
    ancestry = Ancestry(of: current, isAgreed: ancestry.isAgreed)
    unaccepted = nil
    retractions += 1
    return ownWrites.forgetAll()
  }

  private mutating func adopt(_ write: StampWithLineage, at now: Instant) {
    current = write
    changedAt = now
  }
}
