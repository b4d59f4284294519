// This node's copy of the value, and the rule by which copies merge: the greater stamp wins.
//
// A `Stamp` is a value with its generation, which grows with each write. Of two writes with one stamp, the greater tag
// wins (see `TaggedStamp`). A `Lineage` holds hashes of the writes before. They never decide a merge, because all nodes
// must choose the same winner, however much history they know. They only tell a node whether its own writes have
// survived (see `OwnWriteOutcomes`).
//
// A stamp of generation 0 never wins. Nobody wrote it: it is the initial value from a node's own settings. If it could
// win, one node that starts with the default of 42 would overwrite a whole cluster's configured 0.
//
// A local write takes two steps, so that the disk can store it in between: `write` makes its stamp, and `accept` makes
// it visible.

package struct Register: Sendable {
  /// The stamp that clients and other nodes see, with its lineage.
  private(set) var current: StampWithLineage
  /// When we adopted the current stamp. A member that has sent an older one since then is behind.
  private(set) var changedAt: Instant
  /// Which of the writes that this node accepted have survived.
  package private(set) var ownWrites = OwnWriteOutcomes()
  /// All known ancestors of our newest write, collected from many lineages. They show whether a write was lost.
  private(set) var ancestry: Ancestry
  /// How often this node has retracted a stamp (see `retract(to:at:)`).
  package private(set) var retractions: UInt64 = 0
  /// The tags of our own writes.
  package private(set) var tags: TagSource
  /// Our latest write, between `write` and `accept`.
  private var unaccepted: StampWithLineage?

  /// Starts with the write from the node's last run, or its initial value.
  init(_ restored: StampWithLineage = .initial, tags: TagSource, hasVoters: Bool = false, at now: Instant) {
    current = restored
    self.tags = tags
    ancestry = Ancestry(of: restored, hasVoters: hasVoters)
    changedAt = now
  }

  package var stamp: Stamp { current.stamp }
  package var lineage: Lineage { current.lineage }
  package var tagged: TaggedStamp { current.tagged }
  /// The base for our next write. It equals `current`, except while a write of ours waits for the disk.
  package var latest: StampWithLineage { unaccepted ?? current }

  // MARK: Merging

  /// Adopts another node's write if it is greater than ours and not of generation 0. Returns whether it did. If the
  /// write is a twin of ours, the stamp stays the same.
  mutating func merge(_ other: StampWithLineage, at now: Instant) -> Bool {
    guard other.generation > 0, other.tagged > tagged else { return false }
    rebaseNextWrite(on: other)
    adopt(other, at: now)
    return true
  }

  /// Makes the other write the base for our next one, if it is greater than `latest`.
  private mutating func rebaseNextWrite(on other: StampWithLineage) {
    let previous = latest.tagged
    guard other.tagged > previous else { return }
    ancestry.follow(other)
    unaccepted = nil
    if other.tagged.repeats(previous), ancestry.contains(previous) != true { ownWrites.addRepetition(other.tagged) }
  }

  // MARK: Our own writes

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
        latest.forcing(Stamp(generation: forcedGeneration, value: value, timer: timer), tags: tags)
      } else {
        latest.next(value, timer: timer, tags: tags)
      }
    // A timed write needs one more generation, for the stamp that ends it.
    guard write.stamp.lastGeneration <= ceiling else { return nil }
    ancestry.follow(write)
    unaccepted = write
    return write
  }

  /// Makes a write of ours visible, unless a greater one has arrived while the write waited for the disk.
  /// - Parameter clock: the wall clock in milliseconds.
  mutating func accept(_ write: StampWithLineage, at now: Instant, clock: UInt64 = 0) {
    ownWrites.accept(write, at: clock)
    if unaccepted?.stamp == write.stamp { unaccepted = nil }
    if write.tagged > tagged { return adopt(write, at: now) }
    if tagged.repeats(write.tagged) { ownWrites.addRepetition(tagged) }
  }

  /// Discards the writes that are not accepted yet, because the disk failed. The disk may have stored one of them
  /// nevertheless, and that write would appear after a restart.
  mutating func discardUnacceptedWrites() {
    if unaccepted != nil { ancestry.follow(current) }
    unaccepted = nil
  }

  /// Returns the writes of ours that were lost since the last call.
  /// - Parameter clock: the wall clock in milliseconds. It helps to tell whether our writes came before a forced write,
  ///   which then replaced them on purpose. Omit it if no stamp was merged since the last call.
  mutating func takeLosses(clock: UInt64 = 0) -> OwnWriteOutcomes.Losses {
    ownWrites.takeLosses(ancestry, latest: latest.tagged, clock: clock)
  }

  /// Goes back to a lesser stamp. This is needed if a wrong clock let us accept a stamp above `GenerationCeiling`.
  /// The ancestry is lost, so the outcomes of our writes become unknown.
  mutating func retract(to other: Stamp, at now: Instant) -> OwnWriteOutcomes.Losses {
    adopt(StampWithLineage(other), at: now)
    ancestry = Ancestry(of: current, hasVoters: ancestry.hasVoters)
    unaccepted = nil
    tags.reseed()
    retractions += 1
    return ownWrites.forgetAll()
  }

  private mutating func adopt(_ write: StampWithLineage, at now: Instant) {
    if write.stamp != stamp { changedAt = now }
    current = write
  }
}
