// Follows one forced write, to tell whether later stamps keep it.
//
// A forced write says what the value is to be, whatever it was before. So it is kept not only by a stamp on top of it,
// but also by a greater one with the same value and timer, and by whatever keeps one of those. Otherwise hosts that all
// throw one switch at once would report each other's writes as collisions. No clock has a part in this.

struct ForcedWriteTracker: Equatable, Sendable {
  /// The write, and later forced writes of other values that have kept it. To repeat any of them keeps the write.
  private var stamps: [Stamp]
  /// The ancestor of our latest stamp from which on all keep the write, as of the last `update` that found one.
  private(set) var keptSince: Lineage.Ancestor

  init(_ write: Stamp) {
    stamps = [write]
    keptSince = Lineage.Ancestor(write)
  }

  var write: Stamp { stamps[0] }

  /// Returns whether our latest stamp keeps the write; nil if we cannot tell.
  mutating func update(_ ancestry: Ancestry, held: StampWithLineage) -> Bool? {
    if ancestry.stillContains(keptSince) != true {
      let repetitions = stamps.flatMap { ancestry.repetitions(of: $0) }.sorted { $0.generation < $1.generation }
      guard !repetitions.isEmpty else { return ancestry.contains(write) }
      // Any other ancestor may be the end of a cancelled timer, whose value no node has shown.
      let shown =
        stamps.map(\.generation) + held.lineage.decoded(at: held.generation).forced + [held.generation, ancestry.last]
      guard let first = repetitions.first(where: { shown.contains($0.generation) }) else { return nil }
      keptSince = first
    }
    guard held.lineage.isForced else { return true }
    let forced = Lineage.Ancestor(held.stamp)
    if isKept(by: forced, ancestry), !stamps.contains(where: forced.repeats) {
      if stamps.count == ForcedWriteTracker.capacity { stamps.remove(at: 1) }
      stamps.append(held.stamp)
    }
    return true
  }

  /// Whether this stamp is known to keep the write. Ask only after `update` has returned true for this ancestry.
  func isKept(by other: Lineage.Ancestor, _ ancestry: Ancestry) -> Bool {
    other.generation >= keptSince.generation && ancestry.contains(other) == true
      || stamps.contains(where: other.repeats)
  }

  /// The most values that we remember: a switch has two. Each adds a chance of one in 65,535 to miss a loss.
  private static let capacity = 4
}
