// A voter's last wait before it is ready. If all voters were killed right after a write, each has only its vote for
// that write, and shows the stamp before it. So a voter that lists a majority waits until the voters have confirmed its
// stamp (see `VoterStanding`). If they do not, it goes on as cut off, because local reads must outlast a quorum.
//
// A confirmed stamp may still be old. A voter that missed the same writes can confirm it, and an emptied voter may be
// ready until it hears the others. Only a linearizable read is sure to include the last write.

enum ConfirmationWait: Sendable {
  /// The node's other waits are not over. Can move to: waiting, over.
  case notBegun
  /// Can move to: over.
  case waiting(until: Instant)
  case over

  var deadline: Instant {
    guard case .waiting(let end) = self else { return .distantFuture }
    return end
  }

  /// Begins or continues the wait, once the node's other waits are over. Returns whether it goes on.
  mutating func advance(_ standing: VoterStanding?, _ context: Context) -> Bool {
    if case .notBegun = self { self = .waiting(until: context.time + context.settings.joinTimeout) }
    guard case .waiting(let end) = self else { return false }
    if let standing, standing.listsMajority, !standing.isConfirmed, context.time < end { return true }
    self = .over
    return false
  }
}
