internal import UnumCore

/// One step of a run: the event that a node handled, and its effects.
struct Step {
  var host: Int
  var event: Event
  var effects: [Effect]
  /// The stamp that the node showed before the event, and the one that it shows after it.
  var previouslyShown: Stamp
  var shownStamp: Stamp
  /// The base of the node's next write, before and after the event. It is not shown while a write waits for the disk.
  var previousLatest: Stamp
  var latest: Stamp
  /// Whether the node's deadline is still in the past after the event.
  var isOverdue: Bool
  /// The `Packet.transitStart` of the event's datagram.
  var transitStart: Instant?
  var time: Instant
  /// The host's wall clock.
  var wall: UInt64
  /// The node's record of the datagram's sender before this step; nil unless the datagram has a newer incarnation.
  var previousSenderRecord: RecordSnapshot?
  var hasVoters = false
  /// The provenance of `previouslyShown` and of `shownStamp`.
  var previousProvenance = Provenance()
  var provenance = Provenance()

  /// The stamp that the event brings from another node, or from outside.
  var receivedStamp: Stamp? {
    switch event {
    case .received(let bytes, _): DatagramPreview(bytes)?.stamp
    case .notified(let stamp, _, _, _): stamp
    default: nil
    }
  }

  /// Whether the event brings this stamp, or the timed write that ends in it, from a member.
  func isFromMember(_ stamp: Stamp) -> Bool {
    if case .notified(_, _, _, provenance: nil) = event { return false }
    guard let receivedStamp else { return false }
    return receivedStamp == stamp || receivedStamp.end == stamp
  }

  /// Whether the node may disregard this message, because the sender's value may be another cluster's.
  func mayRefuse(_ message: Message) -> Bool {
    let (ours, theirs) = (previousProvenance, message.provenance)
    let isWritten = message.stamp.generation > 0 || message.withholdsStamp
    return isWritten && (ours.hasOtherIdentity(than: theirs) || ours.isWrittenAlone || theirs.isWrittenAlone)
  }

  /// The write that this effect accepts, if the node made it alone. The result of a notify names somebody else's write,
  /// and `VotingRules` checks the results of voters.
  func ownWrite(acceptedBy effect: Effect) -> (request: RequestID, stamp: Stamp)? {
    switch effect {
    case .accepted(let request, let stamp), .complete(let request, .done(let stamp)):
      hasVoters || handlesNotify(request) ? nil : (request, stamp)
    default: nil
    }
  }

  /// Whether this step's event is the notify with this request ID.
  func handlesNotify(_ request: RequestID) -> Bool {
    guard case .notified(_, _, let notifyRequest, _) = event else { return false }
    return notifyRequest == request
  }

  /// Whether a timed write ends in this step, with this stamp as its end.
  func endsTimer(in stamp: Stamp) -> Bool { effects.contains { $0.reportsTimerEnd(in: stamp) } }
}

extension Provenance {
  /// Whether both have an identity, and not the same.
  func hasOtherIdentity(than other: Provenance) -> Bool {
    identity != 0 && other.identity != 0 && identity != other.identity
  }
}
