// One step of a run: a node handled one event.

internal import UnumCore

/// What went into a node and what came out.
struct Step {
  var host: Int
  var event: Event
  var effects: [Effect]
  /// The node's stamp after the event.
  var stamp: Stamp
  /// What the next write will be made on top of: the node's last write, if its disk does not have it yet.
  var latest: Stamp
  /// The node is still due after the event.
  var isOverdue: Bool
  var time: Instant
  /// The host's wall clock.
  var wall: UInt64
  /// What the node thought of the sender before, if the datagram comes from a newer incarnation of it; nil if nothing
  /// is in question.
  var heldBefore: RecordSnapshot?
  var hasVoters = false

  /// Whether `Answer.done` confirms a write that this node made by itself. `VotingRules` checks the voters' answers.
  var confirmsOwnWrites: Bool { if case .notified = event { false } else { !hasVoters } }
}
