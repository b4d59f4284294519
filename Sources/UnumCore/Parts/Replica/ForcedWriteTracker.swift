// Follows one forced write, to tell whether later stamps keep it.
//
// A forced write sets the value, whatever it was before. So a stamp *keeps* the write in three cases:
//
// - It was written on top of the write.
// - It *repeats* the write: it is greater, and has the same value and timer.
// - It follows from the write by several such steps, for example a write on top of a repeat.
//
// Without the second case, hosts that all force the same value at once would report each other's writes as collisions.
// None of this depends on a clock.

struct ForcedWriteTracker: Equatable, Sendable {
  /// The tracked write, followed by later forced writes that keep it but have other values. A stamp that repeats any of
  /// these stamps keeps the tracked write.
  private var stamps: [Stamp]
  /// The point in our ancestry from which all stamps are known to keep the write. `update` maintains it.
  private(set) var keptSince: Lineage.Ancestor

  init(_ write: Stamp) {
    stamps = [write]
    keptSince = Lineage.Ancestor(write)
  }

  var write: Stamp { stamps[0] }

  /// Catches up with our latest stamp, and returns whether that stamp keeps the write; nil if we cannot tell.
  mutating func update(_ ancestry: Ancestry, current: StampWithLineage) -> Bool? {
    let isStillKept = ancestry.stillContains(keptSince) == true
    if !isStillKept {
      // Our stamp may now come from another branch of history. Search that branch for a repeat of the write.
      let repetitions = stamps.flatMap { ancestry.repetitions(of: $0) }.sorted { $0.generation < $1.generation }
      guard !repetitions.isEmpty else {
        // The write is lost (false), unless our ancestry does not reach back to it (nil).
        return ancestry.contains(write)
      }
      // A repeat counts only if clients could see its value. That is not true of every ancestor: the end stamp of a
      // cancelled timer was never shown.
      let forcedGenerations = current.lineage.decoded(at: current.generation).forced
      let visibleGenerations =
        stamps.map(\.generation) + forcedGenerations + [current.generation, ancestry.lastGeneration]
      guard let oldest = repetitions.first(where: { visibleGenerations.contains($0.generation) }) else { return nil }
      keptSince = oldest
    }
    if current.lineage.isForced { rememberForcedStamp(current.stamp, ancestry) }
    return true
  }

  /// Remembers a later forced stamp that keeps the write and has a new value, so that we recognise its repeats too.
  private mutating func rememberForcedStamp(_ stamp: Stamp, _ ancestry: Ancestry) {
    let ancestor = Lineage.Ancestor(stamp)
    guard isKept(by: ancestor, ancestry) else { return }
    let isKnownValue = stamps.contains(where: ancestor.repeats)
    guard !isKnownValue else { return }
    // Index 0 is the tracked write, which must stay.
    if stamps.count == ForcedWriteTracker.capacity { stamps.remove(at: 1) }
    stamps.append(stamp)
  }

  /// Whether this stamp is known to keep the write. Ask only after `update` has returned true for this ancestry.
  func isKept(by other: Lineage.Ancestor, _ ancestry: Ancestry) -> Bool {
    if other.generation >= keptSince.generation, ancestry.contains(other) == true { return true }
    return stamps.contains(where: other.repeats)
  }

  /// How many values we remember; an on/off flag needs two. Each value adds a chance of one in 65,535 that a hash
  /// collision hides a lost write.
  private static let capacity = 4
}
