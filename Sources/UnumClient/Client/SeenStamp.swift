/// The greatest stamp that a client has seen. Requests send it as `seen=`, until the cluster proves to have lost it.
struct SeenStamp {
  /// How long connected nodes must be behind before a client goes back: enough for a restarted node to hear the value
  /// from any member.
  static let resetDelay: Duration = .seconds(5)

  private(set) var stamp: Stamp?
  /// Whether the next stamp replaces ours, even if it is lower.
  private var isLost = false
  private var behindSince: ContinuousClock.Instant?

  /// The stamp that a node must have reached. Generation 0 is only one node's initial value.
  var condition: Stamp? { isLost || stamp?.generation == 0 ? nil : stamp }

  mutating func record(_ new: Stamp) {
    guard new >= condition ?? new else { return }
    stamp = new
    isLost = false
    behindSince = nil
  }

  /// Records whether connected nodes were behind, and returns whether they have been so for ``resetDelay``.
  mutating func record(isBehind: Bool, at now: ContinuousClock.Instant) -> Bool {
    behindSince = isBehind ? behindSince ?? now : nil
    return now - (behindSince ?? now) >= Self.resetDelay
  }

  /// Gives this stamp up. Returns false if another request or a watch has done so, or has seen another since.
  mutating func forget(_ lost: Stamp) -> Bool {
    guard lost == condition else { return false }
    isLost = true
    return true
  }
}
