// The identity of a write: its stamp, and a random tag.
//
// A stamp alone does not identify a write. A switch has two values, so the two sides of a partition often make the same
// stamp, at different times. Such writes are *twins*. Without tags, a write on top of one twin would pass for a write
// on top of the other.
//
// Clients never see a tag: it is no part of a stamp's text or order. It travels and is stored with the `Lineage`.

/// One write. Writes are ordered by their stamps, and twins by their tags.
package struct TaggedStamp: Comparable, Hashable, Sendable {
  package var stamp: Stamp
  /// 0 if the stamp came without a lineage, as it does from the voters or in a client's notify.
  package var tag: UInt16

  package init(_ stamp: Stamp, tag: UInt16 = 0) {
    self.stamp = stamp
    self.tag = tag
  }

  /// The write that replaces this one when its time is up; nil without a timer. It inherits the tag, so that every node
  /// makes the same write.
  package var end: TaggedStamp? { stamp.end.map { TaggedStamp($0, tag: tag) } }

  package static func < (left: TaggedStamp, right: TaggedStamp) -> Bool {
    guard left.stamp == right.stamp else { return left.stamp < right.stamp }
    return left.tag < right.tag
  }

  /// Whether this write is greater than the other, and has the same value and timer.
  func repeats(_ other: TaggedStamp) -> Bool { stamp.hasSameContent(as: other.stamp) && self > other }
}

/// Gives a process's writes their tags. A tag is a hash of the stamp and of the process's random seed. So the process
/// can tell the tag of any write that it has made, without a record of them.
package struct TagSource: Equatable, Sendable {
  private var seed: UInt64

  package init(seed: UInt64) { self.seed = seed }

  /// This process's write with this stamp. Its tag is 1 to 65,534, so that no two tags give the stamp the same hash in
  /// a lineage.
  package func tagged(_ stamp: Stamp) -> TaggedStamp {
    let random = Hash.mix(seed ^ stamp.mixed)
    return TaggedStamp(stamp, tag: UInt16(truncatingIfNeeded: random % 65_534) + 1)
  }

  /// Changes all tags. A process needs that before it makes a stamp again that others may have seen.
  mutating func reseed() { seed = Hash.mix(seed &+ 1) }
}

extension Stamp {
  /// Whether the two stamps have the same value and timer, whatever their generations are.
  package func hasSameContent(as other: Stamp) -> Bool { value == other.value && timer == other.timer }

  /// A hash of all fields that is the same in every process.
  var mixed: UInt64 {
    let untimed = Hash.mix(Hash.mix(generation) ^ UInt64(bitPattern: value))
    guard let timer else { return untimed }
    let withDuration = Hash.mix(untimed ^ UInt64(timer.milliseconds))
    return Hash.mix(withDuration ^ UInt64(bitPattern: timer.then))
  }
}
