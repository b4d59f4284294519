// Finds active members quickly in a list that also holds tombstones, the entries of dead and departed members. After a
// rollout, nine in ten entries may be tombstones.
//
// With the tombstones' sorted positions, the n-th active member is found in logarithmic time, and a list without
// tombstones has no overhead. We cannot keep tombstones in a separate list, because a page of anti-entropy is a slice
// of all members in address order.

/// The positions of tombstones in a list, in order.
struct TombstoneIndex: Sendable {
  private var positions: [Int] = []

  var count: Int { positions.count }

  /// How many tombstones come before this position.
  func countBefore(_ position: Int) -> Int { BinarySearch.first(below: positions.count) { positions[$0] >= position } }

  /// The position of the active member with this number, counted from zero.
  func position(ofActive number: Int) -> Int {
    // Tombstone n has n tombstones before it, and so `positions[n] - n` active members.
    let tombstonesBefore = BinarySearch.first(below: positions.count) { positions[$0] - $0 > number }
    return number + tombstonesBefore
  }

  /// The position of the tombstone with this number, counted from zero.
  func position(ofTombstone number: Int) -> Int { positions[number] }

  /// Shifts the positions after a member was added to the list.
  mutating func memberInserted(at position: Int, isTombstone: Bool) {
    let index = countBefore(position)
    for later in index..<positions.count { positions[later] += 1 }
    if isTombstone { positions.insert(position, at: index) }
  }

  /// Shifts the positions after a member was removed from the list.
  mutating func memberRemoved(at position: Int) {
    set(at: position, isTombstone: false)
    for later in countBefore(position)..<positions.count { positions[later] -= 1 }
  }

  /// Marks whether this position holds a tombstone: a member may have died, left or returned.
  mutating func set(at position: Int, isTombstone: Bool) {
    let index = countBefore(position)
    let wasTombstone = index < positions.count && positions[index] == position
    guard isTombstone != wasTombstone else { return }
    if isTombstone {
      positions.insert(position, at: index)
    } else {
      positions.remove(at: index)
    }
  }
}
