// What a client may ask about the copies of its write, and what it learns (see `CopyWaits`).

/// How many members must hold a write. The node that accepted it counts.
package enum CopyGoal: Equatable, Sendable {
  /// More than half of `Settings.size`, or of the active members if they are more. Without a size it is never reached.
  case majority
  /// All active members, as of the answer.
  case all
  case count(Int)
}

/// What a client learns about the copies of its write.
package struct Receipt: Equatable, Sendable {
  package var stamp: Stamp
  /// How many members are known to hold it, or one written on top of it; on their disk, if they have one.
  package var copies: Int
  /// How many of these are on a disk.
  package var onDisk: Int
  /// How many copies were wanted.
  package var needed: Int
  /// The names of some active members that are not known to hold the write.
  package var behind: [String]
  package var waited: Duration
  /// The cluster's size, or the number of active members if that is greater or no size is stated.
  package var members: Int
  /// Another write took its place and was not made on top of it. Nil if this node cannot tell.
  package var isSuperseded: Bool?

  /// What became of a write.
  package enum Outcome: Equatable, Sendable {
    /// Enough members hold it.
    case copied
    /// Too few members held it in time.
    case tooFewCopies
    /// A concurrent write took its place.
    case overwritten
    /// A greater stamp took its place, which may or may not be on top of it.
    case unknown
  }

  package var outcome: Outcome {
    guard let isSuperseded else { return .unknown }
    return isSuperseded ? .overwritten : copies >= needed ? .copied : .tooFewCopies
  }

  package init(
    stamp: Stamp, copies: Int, onDisk: Int, needed: Int, members: Int, behind: [String], waited: Duration,
    isSuperseded: Bool?
  ) {
    (self.stamp, self.copies, self.onDisk, self.needed, self.members) = (stamp, copies, onDisk, needed, members)
    (self.behind, self.waited, self.isSuperseded) = (behind, waited, isSuperseded)
  }
}
