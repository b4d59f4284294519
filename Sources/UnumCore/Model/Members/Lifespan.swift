// The time in which one incarnation of a member is known to have run.
//
// A node that moves, or restarts at another address, is listed twice until its old address is declared dead, perhaps
// under two names. But it never runs as both at once. So members whose lifespans share an instant are different nodes.

struct Lifespan: Sendable {
  /// When we listed the incarnation, which must have been running by then.
  let start: Instant
  /// When we sent the latest request that it has responded to. The member was running at or after that time. The
  /// response's arrival time would prove nothing, because the network may deliver it after its sender has moved.
  ///
  /// A dead member's response to a notify does count from its arrival. No write counts a dead member's copy, so a late
  /// response can only keep the member listed as dead rather than replaced.
  private(set) var end: Instant

  init(from start: Instant) {
    self.start = start
    end = start
  }

  mutating func extend(to requestSentAt: Instant) { end = max(end, requestSentAt) }

  func contains(_ instant: Instant) -> Bool { start <= instant && instant < end }

  /// The instant at which most of these lifespans overlap. In a tie, the latest start wins.
  static func instantOfMaximumOverlap(of lifespans: [Lifespan]) -> Instant {
    let lastStart = lifespans.lazy.map(\.start).max() ?? .distantFuture
    let allOverlap = lifespans.allSatisfy { $0.end > lastStart }
    if allOverlap { return lastStart }
    // The overlap peaks at a start, so count the running members at each start.
    let ends = lifespans.map(\.end).filter { $0 <= lastStart }.sorted()
    var best = (instant: lastStart, count: 0)
    for (index, start) in lifespans.map(\.start).sorted().enumerated() {
      let started = index + 1
      let ended = BinarySearch.first(below: ends.count) { ends[$0] > start }
      let running = started - ended
      if running >= best.count { best = (instant: start, count: running) }
    }
    return best.instant
  }
}
