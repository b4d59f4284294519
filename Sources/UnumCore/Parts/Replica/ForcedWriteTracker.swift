// Follows one forced write, to tell whether later stamps keep it.
//
// A forced write sets the value, whatever it was before. So a stamp *keeps* the write in three cases:
//
// - It was written on top of the write.
// - It *repeats* the write: it is greater, and has the same value and timer.
// - It keeps a stamp of one of those two kinds.
//
// Without the second case, hosts that all force the same value at once would report each other's writes as collisions.
// None of this depends on a clock.

struct ForcedWriteTracker: Equatable, Sendable {
  /// The write, and later forced writes of other values that have kept it. A repeat of any of them keeps it too.
  private var stamps: [Stamp]
  /// An ancestor of our latest stamp that keeps the write, as do all later ancestors. `update` maintains it.
  private(set) var keptSince: Lineage.Ancestor

  init(_ write: Stamp) {
    stamps = [write]
    keptSince = Lineage.Ancestor(write)
  }

  var write: Stamp { stamps[0] }

  /// Returns whether our latest stamp keeps the write; nil if we cannot tell.
  mutating func update(_ ancestry: Ancestry, current: StampWithLineage) -> Bool? {
    let isStillKept = ancestry.stillContains(keptSince) == true
    if !isStillKept {
      let repetitions = stamps.flatMap { ancestry.repetitions(of: $0) }.sorted { $0.generation < $1.generation }
      guard !repetitions.isEmpty else { return ancestry.contains(write) }
      // Trust only generations whose value was visible. Any other ancestor may be the end of a cancelled timer.
      let forcedGenerations = current.lineage.decoded(at: current.generation).forced
      let visibleGenerations =
        stamps.map(\.generation) + forcedGenerations + [current.generation, ancestry.lastGeneration]
      guard let oldest = repetitions.first(where: { visibleGenerations.contains($0.generation) }) else { return nil }
      keptSince = oldest
    }
    guard current.lineage.isForced else { return true }
    let forced = Lineage.Ancestor(current.stamp)
    if isKept(by: forced, ancestry), !stamps.contains(where: forced.repeats) {
      // Evict the oldest stamp after the write itself.
      if stamps.count == ForcedWriteTracker.capacity { stamps.remove(at: 1) }
      stamps.append(current.stamp)
    }
    return true
  }

  /// Whether this stamp is known to keep the write. Ask only after `update` has returned true for this ancestry.
  func isKept(by other: Lineage.Ancestor, _ ancestry: Ancestry) -> Bool {
    if other.generation >= keptSince.generation, ancestry.contains(other) == true { return true }
    return stamps.contains(where: other.repeats)
  }

  /// How many values we remember; an on/off flag needs two. Each adds a chance of one in 65,535 to miss a loss.
  private static let capacity = 4
}
