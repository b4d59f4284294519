// What a stamp was written on top of: short hashes of the eight stamps before it.
//
// A stamp alone does not say which write it replaced. If two sides of a partition write, one side's value wins, and
// nobody could tell the other side which of its writes were overwritten. With the lineage, a node finds the generation
// where the two diverged: its writes after that were overwritten, and the ones before were not.
//
// Each hash has 16 bits. An ancestor always matches its hash, so it is never taken for overwritten. A concurrent stamp
// matches by chance once in 65,535 times and is then missed. Rejected: the whole stamps (128 more bytes in each
// datagram, where a ping has 100), fewer hashes of more bits (a partition with eight writes a side is ordinary, and one
// miss in 65,535 is not), and the names of writers (they say who wrote, but not on top of what).

/// The ancestors of a stamp, as far as they are known.
package struct Lineage: Equatable, Hashable, Sendable {
  /// How many generations back it reaches.
  package static let reach: UInt64 = 8

  /// The hashes of the stamps one to four generations before, the latest in the lowest 16 bits; 0 where it is unknown.
  package var recent: UInt64
  /// The same for five to eight generations before.
  package var older: UInt64

  package init(recent: UInt64, older: UInt64) {
    self.recent = recent
    self.older = older
  }

  /// Nothing is known of what came before.
  package static let unknown = Lineage(recent: 0, older: 0)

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
