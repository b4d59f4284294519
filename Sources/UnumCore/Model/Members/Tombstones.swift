// The positions of the tombstones in the member list.
//
// A node mostly deals with active members: it pushes to them, asks them for help, and walks along them. The list also
// holds dead and left members for an hour, and after a rollout ten of them for each active one. With the sorted
// positions of the tombstones, the n-th active member is found in logarithmic time in their number, and a list without
// tombstones, the usual case, has no overhead.
//
// Rejected: drawing from the whole list with a limited number of tries (after a rollout of 20 nodes, it found 2.6 of 4
// push targets), and two lists, one of active members and one of tombstones (pages of anti-entropy are slices of one
// list).

/// The positions of tombstones in a list, in order.
struct Tombstones: Equatable, Sendable {
  private var positions: [Int] = []

  var count: Int { positions.count }

  /// How many tombstones come before this position.
  func before(_ position: Int) -> Int { BinarySearch.first(below: positions.count) { positions[$0] >= position } }

  /// The position of the active member with this number, counted from zero.
  func position(ofActive number: Int) -> Int {
    // Of the members before tombstone `index`, `index` are tombstones, and all others are active.
    number + BinarySearch.first(below: positions.count) { positions[$0] - $0 > number }
  }

  /// A member was added to the list.
  mutating func inserted(at position: Int, isTombstone: Bool) {
    let index = before(position)
    for later in index..<positions.count { positions[later] += 1 }
    if isTombstone { positions.insert(position, at: index) }
  }

  /// A member was removed from the list.
  mutating func removed(at position: Int) {
    set(at: position, isTombstone: false)
    for later in before(position)..<positions.count { positions[later] -= 1 }
  }

  /// Marks whether this position holds a tombstone: a member may have died, left or returned.
  mutating func set(at position: Int, isTombstone: Bool) {
    let index = before(position)
    let wasTombstone = index < positions.count && positions[index] == position
    guard isTombstone != wasTombstone else { return }
    if isTombstone { positions.insert(position, at: index) } else { positions.remove(at: index) }
  }
}
