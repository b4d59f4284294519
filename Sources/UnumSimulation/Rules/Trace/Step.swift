internal import UnumCore

/// One step of a run: the event that a node handled, and its effects.
struct Step {
  var host: Int
  var event: Event
  var effects: [Effect]
  /// The node's stamp after the event.
  var stamp: Stamp
  /// The base of the next write: the node's last write, if its disk does not have it yet.
  var latest: Stamp
  /// Whether the node's deadline is still in the past after the event.
  var isOverdue: Bool
  var time: Instant
  /// The host's wall clock.
  var wall: UInt64
  /// The node's earlier record of the sender, if the datagram comes from a newer incarnation of it.
  var previousSenderRecord: RecordSnapshot?
  var hasVoters = false

  /// Whether `RequestResult.done` confirms a write that this node made by itself. `VotingRules` checks the voters'
  /// results.
  var confirmsOwnWrites: Bool {
    if case .notified = event { return false }
    return !hasVoters
  }
}
