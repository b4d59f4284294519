// One write: a stamp, and what it was written on top of. This is its life, from a client's request to its fate:
//
//   state                                                                  owned by
//   waits until the node knows what the cluster holds                      PendingWrites
//   gets its stamp, on top of the latest write here                        Register
//   waits for the disk, if there is one; nobody sees it yet                PendingWrites
//   is shown, answered and pushed; may still lose to a concurrent write    Register
//   is watched: kept, contested or unknown, and settled in the end         OwnWrites
//   if contested, waits for a roll call: kept, lost or unknown             Losses
//   meanwhile its client may wait until others hold it                     CopyWaits
//
// The states have different owners because different things end them: the first stamp of a peer, the disk, a greater
// stamp, what members say that they hold. `Node/Node+Writes.swift` carries a write from one to the next. Rejected: one
// object per write that goes through all states (an allocation per write, though the newest write stands for all before
// it, on the disk and at members), and one part that owns them all (it would have to know the disk, the member list and
// the clients).

/// A stamp with its lineage.
package struct Write: Equatable, Sendable {
  package var stamp: Stamp
  package var lineage: Lineage

  package init(_ stamp: Stamp, _ lineage: Lineage = .unknown) {
    self.stamp = stamp
    self.lineage = lineage
  }

  /// What every node holds before anyone has written.
  package static let initial = Write(.initial)

  var generation: UInt64 { stamp.generation }

  /// The next write, on top of this one.
  func next(_ value: Int64) -> Write {
    Write(Stamp(generation: generation + 1, value: value), lineage.child(of: stamp))
  }

  /// Whether this was written on top of the other one, perhaps with others between them. False if the lineage does not
  /// reach that far.
  func isOnTop(of other: Stamp) -> Bool {
    guard other.generation < generation, generation - other.generation <= Lineage.reach else { return false }
    return lineage.entry(generation - other.generation) == Lineage.hash(of: other)
  }

  /// The same, but true if the lineage does not say what was there.
  func mayBeOnTop(of other: Stamp) -> Bool {
    isOnTop(of: other) || other.generation < generation && lineage.entry(generation - other.generation) == 0
  }
}

/// Where the history of one write parts from that of another.
struct Fork: Equatable, Sendable {
  /// From this generation on, they are different writes.
  var generation: UInt64
  /// Whether they are known to be the same writes before that generation.
  var isCommonBefore: Bool
}

extension Fork {
  /// Compares the histories of a new write and of the older one that it replaces.
  ///
  /// The latest generation in which they agree counts, not the first in which they differ: two nodes that write the
  /// same value in the same generation make one stamp, perhaps on top of different ones, and then both are kept.
  init(_ new: Write, from old: Write) {
    generation = new.generation
    isCommonBefore = false
    for distance in 1...Lineage.reach {
      let hash = new.lineage.entry(distance)
      // Only a liar knows a stamp from before the first generation.
      guard hash != 0, distance <= new.generation else { return }
      let earlier = new.generation - distance
      let isSame =
        earlier == old.generation
        ? hash == Lineage.hash(of: old.stamp)
        : earlier < old.generation && hash == old.lineage.entry(old.generation - earlier)
      if isSame {
        isCommonBefore = true
        return
      }
      generation = earlier
    }
  }
}
