// A write as it travels and is stored: its stamp, its tag, and what it was written on top of.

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
  package var tagged: TaggedStamp { TaggedStamp(stamp, tag: lineage.tag) }

  /// What replaces this write when its time is up; nil without a timer.
  var end: StampWithLineage? { tagged.end.map(child) }

  /// The next write on top of this one. After a timed write it skips one generation. A partitioned node gives the
  /// skipped generation to the timer's `end`, and the new write must win against that end.
  func next(_ value: Int64, timer: Stamp.Timer? = nil, tags: TagSource) -> StampWithLineage {
    let base = end ?? self
    let nextStamp = Stamp(generation: base.generation + 1, value: value, timer: timer)
    return base.child(tags.tagged(nextStamp))
  }

  /// A forced write on top of this one. Forcing the same value again overwrites nothing, so the ancestors stay as they
  /// are. If many hosts force one value at once, each of their lineages thus still names the write before the first
  /// forced one.
  func forcing(_ new: Stamp, tags: TagSource) -> StampWithLineage {
    let tag = tags.tagged(new).tag
    if lineage.isForced, new.hasSameContent(as: stamp) {
      return StampWithLineage(new, Lineage(recent: lineage.recent, older: lineage.older, tag: tag))
    }
    let base = end ?? self
    return StampWithLineage(new, base.lineage.forcedChild(of: base.stamp, tag: tag))
  }

  private func child(_ write: TaggedStamp) -> StampWithLineage {
    StampWithLineage(write.stamp, lineage.child(of: stamp, tag: write.tag))
  }
}
