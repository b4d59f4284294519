internal import UnumCore

/// One step of a run: the event that a node handled, and its effects.
struct Step {
  var host: Int
  var event: Event
  var effects: [Effect]
  /// The node's stamp after the event.
  var stamp: Stamp
  /// The stamp that the next write goes on top of. It differs from `stamp` while a write waits for the disk.
  var latest: Stamp
  /// Whether the node's deadline is still in the past after the event.
  var isOverdue: Bool
  var time: Instant
  /// The host's wall clock.
  var wall: UInt64
  /// The node's record of the datagram's sender before this step; nil unless the datagram has a newer incarnation.
  var previousSenderRecord: RecordSnapshot?
  var hasVoters = false

  /// Whether a `.done` result in this step confirms a write that this node made alone. It does not for a notify, which
  /// brings somebody else's write, or with voters, whose results `VotingRules` checks.
  var confirmsOwnWrites: Bool {
    if case .notified = event { return false }
    return !hasVoters
  }
}
