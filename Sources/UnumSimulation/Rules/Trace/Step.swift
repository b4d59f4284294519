internal import UnumCore

/// One step of a run: the event that a node handled, and its effects.
struct Step {
  var host: Int
  var event: Event
  var effects: [Effect]
  /// The stamp that the node shows after the event.
  var shownStamp: Stamp
  /// The stamp that the next write goes on top of. It differs from `shownStamp` while a write waits for the disk.
  var latest: Stamp
  /// Whether the node's deadline is still in the past after the event.
  var isOverdue: Bool
  var time: Instant
  /// The host's wall clock.
  var wall: UInt64
  /// The node's record of the datagram's sender before this step; nil unless the datagram has a newer incarnation.
  var previousSenderRecord: RecordSnapshot?
  var hasVoters = false

  var hasWriteWaitingForDisk: Bool { latest != shownStamp }

  /// Whether a `.done` result in this step confirms a write that this node made alone. It does not for a notify, which
  /// brings somebody else's write, or with voters, whose results `VotingRules` checks.
  var confirmsOwnWrites: Bool {
    if case .notified = event { return false }
    return !hasVoters
  }

  /// Whether this step's event is the notify with this request ID.
  func handlesNotify(_ request: RequestID) -> Bool {
    guard case .notified(_, _, _, let notifyRequest) = event else { return false }
    return notifyRequest == request
  }

  /// Whether a timed write ends in this step, with this stamp as its end.
  func endsTimer(in stamp: Stamp) -> Bool { effects.contains { $0.reportsTimerEnd(in: stamp) } }
}
