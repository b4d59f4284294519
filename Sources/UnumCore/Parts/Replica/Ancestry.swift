// The stamps that led to this node's latest one, much further back than a lineage reaches.
//
// A member that shows a greater stamp than a client's write may hold a concurrent write instead. So it counts as a copy
// only if both stamps are in our ancestry. A lineage is too short for that, because in a stream of writes a member is
// hundreds of generations further on by the time it answers, and a longer one would enlarge every datagram.

/// The hashes of a write and of its ancestors, one for each generation and without a gap.
struct Ancestry: Equatable, Sendable {
  /// The generation of the first hash.
  private var first: UInt64 = 0
  private var hashes: [UInt16] = []
  /// The generation since which there has been no gap. Hashes between it and `first` were dropped for their age.
  private var origin: UInt64 = 0
  private var isOriginForced = false

  /// Whether voters order all writes, so that there are no concurrent stamps.
  let isAgreed: Bool

  init(of write: StampWithLineage, isAgreed: Bool = false) {
    self.isAgreed = isAgreed
    follow(write)
  }

  /// Whether this is the latest stamp or led to it; nil if we do not know what its generation held. As with lineages,
  /// one concurrent stamp in 65,535 is mistaken for an ancestor.
  func contains(_ stamp: Stamp) -> Bool? { contains(Lineage.hash(of: stamp), in: stamp.generation) }

  /// Like `contains(_:)`, for a stamp of which we know only the hash.
  func contains(_ other: UInt16, in generation: UInt64) -> Bool? {
    isAgreed ? true : hash(of: generation).map { $0 == other }
  }

  /// Like `contains(_:)`, for a former ancestor. Also true if the stamp's hash was evicted merely for its age.
  func stillContains(_ stamp: Stamp) -> Bool? { (origin..<first).contains(stamp.generation) ? true : contains(stamp) }

  /// The generation of the forced write that led to the latest stamp; 0 if we know of none.
  var forcedGeneration: UInt64 { isOriginForced ? origin : 0 }

  /// Makes this write the latest. Keeps the known hashes up to the last ancestor that its lineage shares with us.
  mutating func follow(_ write: StampWithLineage) {
    // If our last stamp had no lineage, this lineage may reach further back than our hashes.
    if first > 0, first <= write.generation, write.lineage.entry(write.generation - first + 1) != 0 {
      hashes.removeAll()
    }
    var distance: UInt64 = 1
    while true {
      let ancestor = distance <= write.generation ? write.lineage.entry(distance) : 0
      guard ancestor != 0 else {
        first = write.generation + 1 - distance
        origin = first
        isOriginForced = write.lineage.entry(distance + 1) != 0
        hashes.removeAll()
        break
      }
      guard ancestor != hash(of: write.generation - distance) else {
        hashes.removeLast(hashes.count - Int(write.generation - distance - first) - 1)
        break
      }
      distance += 1
    }
    for nearer in (1..<distance).reversed() { hashes.append(write.lineage.entry(nearer)) }
    hashes.append(Lineage.hash(of: write.stamp))
    guard hashes.count >= 2 * Ancestry.reach else { return }
    hashes.removeFirst(Ancestry.reach)
    first += UInt64(Ancestry.reach)
  }

  private func hash(of generation: UInt64) -> UInt16? {
    generation >= first && generation - first < UInt64(hashes.count) ? hashes[Int(generation - first)] : nil
  }

  /// The fewest generations that we keep, in at most 128 kB. A node at full speed makes that many writes in one round
  /// trip around the world. With fewer, distant members of a busy cluster would never count as copies.
  static let reach = 32_000
}
