// What a stamp was written on top of: short hashes of the eight stamps before it.
//
// If both sides of a partition write, one side's value wins. With the lineage, the other side finds the generation
// where the two diverged, and so knows which of its writes were overwritten.
//
// Each hash has 16 bits. An ancestor always matches its hash, so it is never taken for overwritten; a concurrent stamp
// matches once in 65,535 times and is then missed. Whole stamps would add 128 bytes to a ping of 100, and fewer, longer
// hashes would not cover an ordinary partition with eight writes a side.
//
// A forced write skips generations, so its parent takes five entries: a zero, its hash, and its generation in 48 bits.
// No other lineage has an entry after a zero. Each write on top shifts these entries along: the parent is still named
// after three writes, and the force can be recognised after six.

/// The ancestors of a stamp, as far as they are known.
package struct Lineage: Equatable, Hashable, Sendable {
  /// A stamp as a lineage names it.
  struct Ancestor: Equatable, Sendable {
    let generation: UInt64
    let hash: UInt16
  }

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

  /// Whether this is the lineage of a forced write.
  package var isForced: Bool { entry(1) == 0 && entry(2) != 0 }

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

  /// Like `child(of:)`, for a forced write. The parent is at most a second ahead of a clock, so its generation fits.
  func forcedChild(of stamp: Stamp) -> Lineage {
    Lineage(
      recent: stamp.generation << 32 | UInt64(Lineage.hash(of: stamp)) << 16,
      older: recent << 16 | stamp.generation >> 32)
  }

  /// Decodes the lineage of a stamp of this generation: its ancestors, and the generations of the forced writes among
  /// them and the stamp. Both lists begin with the latest.
  func decoded(at generation: UInt64) -> (ancestors: [Ancestor], forced: [UInt64]) {
    guard self != .unknown else { return ([], []) }
    var ancestors: [Ancestor] = []
    ancestors.reserveCapacity(Int(Lineage.reach))
    var forced: [UInt64] = []
    var position: UInt64 = 1
    while case let child = ancestors.last?.generation ?? generation, child > 0 {
      if entry(position) != 0 {
        ancestors.append(Ancestor(generation: child - 1, hash: entry(position)))
        position += 1
        continue
      }
      guard entry(position + 1) != 0 else { break }
      forced.append(child)
      let parent = (position + 2...position + 4).reversed().reduce(UInt64(0)) { $0 << 16 | UInt64(entry($1)) }
      guard position + 4 <= Lineage.reach, parent < child else { break }
      ancestors.append(Ancestor(generation: parent, hash: entry(position + 1)))
      position += 5
    }
    return (ancestors, forced)
  }

  /// The hash of the stamp this many generations before, unless a forced write came since; 0 where it is unknown.
  func entry(_ generations: UInt64) -> UInt16 {
    switch generations {
    case 1...4: UInt16(truncatingIfNeeded: recent >> (16 * (generations - 1)))
    case 5...Lineage.reach: UInt16(truncatingIfNeeded: older >> (16 * (generations - 5)))
    default: 0
    }
  }
}

extension Lineage.Ancestor {
  init(_ stamp: Stamp) { self.init(generation: stamp.generation, hash: Lineage.hash(of: stamp)) }

  /// Whether this is that stamp, or a greater one with the same value and timer.
  func repeats(_ stamp: Stamp) -> Bool {
    generation >= stamp.generation
      && self == Self(Stamp(generation: generation, value: stamp.value, timer: stamp.timer))
  }
}
