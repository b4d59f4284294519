// What a client may ask about the copies of its write, and what it learns (see `CopyWaits`).

/// How many members must hold a write. The node that accepted it counts.
package enum CopyGoal: Equatable, Sendable {
  /// More than half of all members that have not left. Dead ones count, so that a node alone in a partition is not a
  /// majority.
  case majority
  /// All active members, as of the answer.
  case all
  case count(Int)
}

/// What a client learns about the copies of its write.
package struct Receipt: Equatable, Sendable {
  package var stamp: Stamp
  /// How many members are known to hold it or a greater one; on their disk, if they have one.
  package var copies: Int
  /// How many of these are on a disk.
  package var onDisk: Int
  /// How many copies were wanted.
  package var needed: Int
  /// The names of some members that count towards the goal and are not known to hold the write.
  package var behind: [String]
  package var waited: Duration
  /// How many members have not left, as far as this node knows.
  package var members: Int
  /// Another write took its place and was not made on top of it. Nil if nobody can tell any more.
  package var isSuperseded: Bool?

  package var isReached: Bool { copies >= needed }

  package init(
    stamp: Stamp, copies: Int, onDisk: Int, needed: Int, members: Int, behind: [String], waited: Duration,
    isSuperseded: Bool?
  ) {
    (self.stamp, self.copies, self.onDisk, self.needed, self.members) = (stamp, copies, onDisk, needed, members)
    (self.behind, self.waited, self.isSuperseded) = (behind, waited, isSuperseded)
  }
}
