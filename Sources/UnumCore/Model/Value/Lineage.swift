// What a stamp was written on top of: short hashes of the eight stamps before it.
//
// If both sides of a partition write, one side's value wins. With the lineage, the other side finds the generation
// where the two diverged, and so knows which of its writes were overwritten.
//
// Each hash has 16 bits. An ancestor always matches its hash, so it is never taken for overwritten; a concurrent stamp
// matches once in 65,535 times and is then missed. Whole stamps would add 128 bytes to a ping of 100, and fewer, longer
// hashes would not cover an ordinary partition with eight writes a side.

/// The ancestors of a stamp, as far as they are known.
package struct Lineage: Equatable, Hashable, Sendable {
  /// How many generations back a lineage reaches.
  package static let reach: UInt64 = 8

  /// The hashes of the stamps one to four generations before, the latest in the lowest 16 bits; 0 where it is unknown.
  package var recent: UInt64
  /// The hashes of the stamps five to eight generations before.
  package var older: UInt64

  package init(recent: UInt64, older: UInt64) {
    self.recent = recent
    self.older = older
  }

  package static let unknown = Lineage(recent: 0, older: 0)
  /// The lineage of a forced write: an unknown parent, and a marker in the grandparent's place. No other lineage has an
  /// entry after a gap, so the marker can still be recognised in the next six writes on top of it.
  package static let forced = Lineage(recent: 1 << 16, older: 0)

  /// The hash by which a lineage names a stamp: 1 to 65,535.
  package static func hash(of stamp: Stamp) -> UInt16 {
    var mixed = Hash.mix(Hash.mix(stamp.generation) ^ UInt64(bitPattern: stamp.value))
    if let timer = stamp.timer {
      mixed = Hash.mix(Hash.mix(mixed ^ UInt64(timer.milliseconds)) ^ UInt64(bitPattern: timer.then))
    }
    return UInt16(truncatingIfNeeded: mixed % 65_535) + 1
  }

  /// The lineage of a write on top of `stamp`, given that this is the lineage of `stamp`.
  package func child(of stamp: Stamp) -> Lineage {
    Lineage(recent: recent << 16 | UInt64(Lineage.hash(of: stamp)), older: older << 16 | recent >> 48)
  }

  /// The hash of the stamp this many generations before; 0 where it is unknown.
  func entry(_ generations: UInt64) -> UInt16 {
    switch generations {
    case 1...4: UInt16(truncatingIfNeeded: recent >> (16 * (generations - 1)))
    case 5...Lineage.reach: UInt16(truncatingIfNeeded: older >> (16 * (generations - 5)))
    default: 0
    }
  }
}
