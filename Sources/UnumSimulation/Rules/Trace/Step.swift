internal import UnumCore

/// One step of a run: the event that a node handled, and its effects.
struct Step {
  var host: Int
  var event: Event
  var effects: [Effect]
  /// The write that the node showed before the event.
  var previouslyShown: TaggedStamp
  /// The write that the node shows after the event.
  var shownWrite: TaggedStamp
  /// The write that the next one goes on top of. It differs from `shownWrite` while a write waits for the disk.
  var latestWrite: TaggedStamp
  /// The tags of the node's own writes.
  var tags: TagSource
  /// Whether the node's deadline is still in the past after the event.
  var isOverdue: Bool
  var time: Instant
  /// The host's wall clock.
  var wall: UInt64
  /// The node's record of the datagram's sender before this step; nil unless the datagram has a newer incarnation.
  var previousSenderRecord: RecordSnapshot?
  var hasVoters = false

  var shownStamp: Stamp { shownWrite.stamp }
  var latest: Stamp { latestWrite.stamp }
  var hasWriteWaitingForDisk: Bool { latestWrite != shownWrite }

  /// Which write the node held when it showed this stamp in this step. Of several twins, it kept the greatest.
  func write(with stamp: Stamp) -> TaggedStamp {
    if stamp == shownStamp { return shownWrite }
    let own = accepts(stamp) ? tags.tagged(stamp) : nil
    let candidates = [own, previouslyShown, previouslyShown.end, receivedWrite, receivedWrite?.end]
    return candidates.compactMap { $0 }.filter { $0.stamp == stamp }.max() ?? TaggedStamp(stamp)
  }

  private var receivedWrite: TaggedStamp? {
    switch event {
    case .received(let bytes, _): DatagramPreview(bytes).map { TaggedStamp($0.stamp, tag: $0.tag) }
    case .notified(let stamp, let lineage, _, _): StampWithLineage(stamp, lineage).tagged
    default: nil
    }
  }

  /// Whether this step confirms a write with this stamp to a client.
  func accepts(_ stamp: Stamp) -> Bool {
    effects.contains { effect in
      guard case .complete(let request, .done(stamp, _)) = effect else { return false }
      return !handlesNotify(request)
    }
  }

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
