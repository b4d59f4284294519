// A stamp, and what it was written on top of.

/// A stamp with its lineage.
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

  /// The next write, on top of this one.
  func next(_ value: Int64) -> StampWithLineage {
    StampWithLineage(Stamp(generation: generation + 1, value: value), lineage.child(of: stamp))
  }
}
