/// What a client remembers of the stamps that it has seen: one for its watches, and one for its requests.
struct SeenStamp {
  /// How long connected nodes must be behind a stamp before it counts as lost: enough for a restarted node to hear the
  /// value from any member.
  static let lossDelay: Duration = .seconds(5)

  /// The greatest stamp, even if the cluster has lost it. Watches begin with it.
  private(set) var greatest: ReceivedStamp?
  /// The stamp that a node must have reached to serve a request, which sends it as `seen=`; nil if any stamp will do. A
  /// stamp of generation 0 is never required, because it is an initial value, which may differ between nodes.
  private(set) var requiredStamp: Stamp?
  private var behindSince: ContinuousClock.Instant?

  var stamp: Stamp? { greatest?.stamp }

  /// Records a stamp that a node has sent.
  mutating func record(_ new: Stamp, at now: ContinuousClock.Instant) {
    recordForWatches(new, at: now)
    if let requiredStamp, new < requiredStamp { return }
    requiredStamp = new.isFromWrite ? new : nil
    behindSince = nil
  }

  /// Records a stamp without requiring it of the nodes.
  mutating func recordForWatches(_ new: Stamp, at now: ContinuousClock.Instant) {
    if new.isNews(after: stamp) { greatest = ReceivedStamp(stamp: new, receivedAt: now) }
  }

  /// Records whether connected nodes were behind, and returns whether they have been so for ``lossDelay``.
  mutating func record(isBehind: Bool, at now: ContinuousClock.Instant) -> Bool {
    guard isBehind else {
      behindSince = nil
      return false
    }
    let start = behindSince ?? now
    behindSince = start
    return now - start >= Self.lossDelay
  }

  /// Stops requiring this stamp. Returns false if it is not the required one any more.
  mutating func markLost(_ lost: Stamp) -> Bool {
    guard lost == requiredStamp else { return false }
    requiredStamp = nil
    return true
  }

  /// Starts over with the voters' stamp, unless another watch has already left the lost one behind.
  mutating func replace(_ lost: Stamp, with agreed: Stamp, at now: ContinuousClock.Instant) {
    if let stamp, stamp >= lost, agreed < lost { self = SeenStamp() }
    record(agreed, at: now)
  }
}

/// A stamp, and when the client first got it.
struct ReceivedStamp {
  let stamp: Stamp
  let receivedAt: ContinuousClock.Instant

  /// The end of the stamp's timer, once that has certainly run out. The write was made before the client got it.
  func end(at now: ContinuousClock.Instant) -> Stamp? {
    guard let timer = stamp.timer, now - receivedAt >= timer.duration else { return nil }
    return stamp.end
  }
}

extension Stamp {
  /// Whether somebody wrote this stamp. If not, it holds a node's initial value.
  var isFromWrite: Bool { generation > 0 }

  /// Whether a watch may move from `last` to this stamp. Only a greater stamp follows a written one.
  func isNews(after last: Stamp?) -> Bool {
    guard let last, last.isFromWrite else { return self != last }
    return self > last
  }
}
