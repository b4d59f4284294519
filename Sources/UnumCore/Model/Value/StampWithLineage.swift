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

  /// The next write on top of this one. It skips the generation of a timed write's end, so that it beats the end that a
  /// cut-off node makes on its own.
  func next(_ value: Int64, timer: Stamp.Timer? = nil) -> StampWithLineage {
    let base = end ?? self
    return StampWithLineage(
      Stamp(generation: base.generation + 1, value: value, timer: timer), base.lineage.child(of: base.stamp))
  }

  /// A forced write on top of this one. If it repeats a forced write, which it keeps anyway, it names that write's
  /// parent. So when many hosts force one value at once, each of their stamps shows what came before them all.
  func forcing(_ new: Stamp) -> StampWithLineage {
    if lineage.isForced, new.value == stamp.value, new.timer == stamp.timer { return StampWithLineage(new, lineage) }
    let base = end ?? self
    return StampWithLineage(new, base.lineage.forcedChild(of: base.stamp))
  }
}
