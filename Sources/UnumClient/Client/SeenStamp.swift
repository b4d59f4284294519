/// The greatest stamp that a client has seen. Requests send it as `seen=`, until the cluster proves to have lost it.
struct SeenStamp {
  /// How long connected nodes must be behind before a client goes back to their older stamp: enough for a restarted
  /// node to hear the value from any member.
  static let resetDelay: Duration = .seconds(5)

  private(set) var stamp: Stamp?
  /// Whether the cluster has lost `stamp`. If so, the next stamp replaces it, even a lower one.
  private var isLost = false
  private var behindSince: ContinuousClock.Instant?

  /// The stamp that a node must have reached to serve us; nil if any stamp will do. A stamp of generation 0 is never
  /// required, because it is an initial value, which may differ between nodes.
  var requiredStamp: Stamp? {
    guard !isLost, let stamp, stamp.isFromWrite else { return nil }
    return stamp
  }

  mutating func record(_ new: Stamp) {
    if let requiredStamp, new < requiredStamp { return }
    stamp = new
    isLost = false
    behindSince = nil
  }

  /// Records whether connected nodes were behind, and returns whether they have been so for ``resetDelay``.
  mutating func record(isBehind: Bool, at now: ContinuousClock.Instant) -> Bool {
    guard isBehind else {
      behindSince = nil
      return false
    }
    let start = behindSince ?? now
    behindSince = start
    return now - start >= Self.resetDelay
  }

  /// Marks this stamp as lost. Returns false if it is marked already, or if the client has seen another stamp since.
  mutating func markLost(_ lost: Stamp) -> Bool {
    guard lost == requiredStamp else { return false }
    isLost = true
    return true
  }
}

extension Stamp {
  /// Whether somebody wrote this stamp. If not, it holds a node's initial value.
  var isFromWrite: Bool { generation > 0 }
}
