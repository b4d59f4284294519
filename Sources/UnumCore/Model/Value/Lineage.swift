// Which write a stamp is, and what it was written on top of: its tag (see `TaggedStamp`), and short hashes of the eight
// writes before it.
//
// If both sides of a partition write, one side's value wins. With the lineage, the other side finds the generation
// where the two diverged, and so knows which of its writes were overwritten.
//
// Each hash has 16 bits. An ancestor always matches its hash, so it is never wrongly reported as overwritten. An
// overwritten write matches by chance once in 65,535 times, and then goes unreported. Whole stamps would add 128 bytes
// to a 100-byte ping. Fewer, longer hashes would not cover an ordinary partition, with eight writes on each side.
//
// Normally an entry's position gives its generation. A forced write skips generations, so its parent takes five
// entries: a zero as a marker, the parent's hash, and three entries for the parent's generation. The marker is
// unambiguous, because otherwise only zeros follow a zero. Each later write shifts all entries by one. So the parent's
// generation survives three more writes, and the marker with the hash survives six.

/// A write's tag and its ancestors, as far as they are known.
package struct Lineage: Equatable, Hashable, Sendable {
  /// A write as a lineage names it.
  struct Ancestor: Equatable, Sendable {
    let generation: UInt64
    let hash: UInt16
  }

  /// How many generations back a lineage reaches.
  package static let reach: UInt64 = 8
  private static let entriesPerForcedWrite: UInt64 = 5

  /// The hashes of the writes one to four generations before, the latest in the lowest 16 bits; 0 where it is unknown.
  package var recent: UInt64
  /// The hashes of the writes five to eight generations before.
  package var older: UInt64
  /// The tag of the write itself.
  package var tag: UInt16

  package init(recent: UInt64, older: UInt64, tag: UInt16 = 0) {
    self.recent = recent
    self.older = older
    self.tag = tag
  }

  package static let unknown = Lineage(recent: 0, older: 0)

  /// Whether this is the lineage of a forced write: it begins with the zero marker and a hash.
  package var isForced: Bool { entry(1) == 0 && entry(2) != 0 }

  /// The hash by which a lineage names a write: 1 to 65,535. The tag is added last, so twins never share a hash.
  package static func hash(of write: TaggedStamp) -> UInt16 {
    let sum = write.stamp.mixed % 65_535 + UInt64(write.tag)
    return UInt16(truncatingIfNeeded: sum % 65_535) + 1
  }

  /// The lineage of a write with this tag on top of `stamp`, given that this is the lineage of `stamp`.
  package func child(of stamp: Stamp, tag childTag: UInt16) -> Lineage {
    // All entries move back by one, and the parent's hash becomes the first.
    let parentHash = UInt64(Lineage.hash(of: TaggedStamp(stamp, tag: tag)))
    let fourthEntry = recent >> 48
    return Lineage(recent: (recent << 16) | parentHash, older: (older << 16) | fourthEntry, tag: childTag)
  }

  /// Like `child(of:tag:)`, for a forced write. The parent's generation is at most a second above the clock in
  /// milliseconds (see `ForcedWrite`), so it fits into the 48 bits of three entries.
  package func forcedChild(of stamp: Stamp, tag childTag: UInt16) -> Lineage {
    // Entry 1 stays zero, which marks the forced write.
    let parentHash = UInt64(Lineage.hash(of: TaggedStamp(stamp, tag: tag))) << 16  // entry 2
    let generationLow = stamp.generation << 32  // entries 3 and 4
    let generationHigh = stamp.generation >> 32  // entry 5
    let earlierEntries = recent << 16  // entries 6 to 8
    return Lineage(recent: generationLow | parentHash, older: earlierEntries | generationHigh, tag: childTag)
  }

  /// Decodes the lineage of a stamp of this generation.
  /// - Returns: the stamp's ancestors, and the generations that were forced, which may include the stamp's own. Both
  ///   lists begin with the latest.
  func decoded(at generation: UInt64) -> (ancestors: [Ancestor], forced: [UInt64]) {
    guard self != .unknown else { return ([], []) }
    var ancestors: [Ancestor] = []
    ancestors.reserveCapacity(Int(Lineage.reach))
    var forced: [UInt64] = []
    var position: UInt64 = 1
    var childGeneration = generation
    while childGeneration > 0 {
      let parent: Ancestor
      if entry(position) != 0 {
        parent = Ancestor(generation: childGeneration - 1, hash: entry(position))
        position += 1
      } else {
        // A zero ends the lineage, unless a hash follows it.
        let wasForced = entry(position + 1) != 0
        guard wasForced else { break }
        forced.append(childGeneration)
        guard let candidate = parentOfForcedWrite(at: position), candidate.generation < childGeneration else { break }
        parent = candidate
        position += Lineage.entriesPerForcedWrite
      }
      ancestors.append(parent)
      childGeneration = parent.generation
    }
    return (ancestors, forced)
  }

  /// Decodes the entries that `forcedChild(of:tag:)` wrote; nil if later writes have shifted some of them out.
  private func parentOfForcedWrite(at position: UInt64) -> Ancestor? {
    let lastPosition = position + Lineage.entriesPerForcedWrite - 1
    guard lastPosition <= Lineage.reach else { return nil }
    var generation = UInt64(entry(position + 2))
    generation |= UInt64(entry(position + 3)) << 16
    generation |= UInt64(entry(position + 4)) << 32
    return Ancestor(generation: generation, hash: entry(position + 1))
  }

  /// The entry at this position, counted from 1; 0 if it is unknown. In a lineage without forced writes, entry n is the
  /// hash of the write n generations back.
  func entry(_ position: UInt64) -> UInt16 {
    switch position {
    case 1...4: UInt16(truncatingIfNeeded: recent >> (16 * (position - 1)))
    case 5...Lineage.reach: UInt16(truncatingIfNeeded: older >> (16 * (position - 5)))
    default: 0
    }
  }
}

extension Lineage.Ancestor {
  init(_ write: TaggedStamp) { self.init(generation: write.stamp.generation, hash: Lineage.hash(of: write)) }
}
