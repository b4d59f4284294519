// A stamp, and what it was written on top of.

package struct StampWithLineage: Equatable, Sendable {
  package var stamp: Stamp
  package var lineage: Lineage

  package init(_ stamp: Stamp, _ lineage: Lineage = .unknown) {
    self.stamp = stamp
    self.lineage = lineage
  }

  /// What a node holds before anyone has written, unless it is given another initial value.
  package static let initial = StampWithLineage(.initial)

  var generation: UInt64 { stamp.generation }

  /// What replaces this write when its time is up; nil without a timer.
  var end: StampWithLineage? { stamp.end.map { StampWithLineage($0, lineage.child(of: stamp)) } }

  /// The next write on top of this one. After a timed write it skips one generation. A partitioned node gives the
  /// skipped generation to the timer's `end`, and the new write must win against that end.
  func next(_ value: Int64, timer: Stamp.Timer? = nil) -> StampWithLineage {
    let base = end ?? self
    let nextStamp = Stamp(generation: base.generation + 1, value: value, timer: timer)
    return StampWithLineage(nextStamp, base.lineage.child(of: base.stamp))
  }

  /// A forced write on top of this one. Forcing the same value again overwrites nothing, so the lineage stays as it is.
  /// If many hosts force one value at once, each of their lineages thus still names the stamp before the first forced
  /// write.
  func forcing(_ new: Stamp) -> StampWithLineage {
    let hasSameContent = new.value == stamp.value && new.timer == stamp.timer
    if lineage.isForced, hasSameContent { return StampWithLineage(new, lineage) }
    let base = end ?? self
    return StampWithLineage(new, base.lineage.forcedChild(of: base.stamp))
  }
}
