// What `Consensus` knows that bears on a node's readiness.

/// How far a node in a cluster with voters can trust its stamp.
struct VoterStanding: Equatable, Sendable {
  /// Whether a majority of the voters is among the active members.
  var listsMajority: Bool
  /// False for a voter whose disk may lack an agreed write, because nothing has confirmed its stamp since its start.
  var isConfirmed = true
  /// Whether such a voter has voted for a later stamp than it shows.
  var hasLaterVote = false
}
