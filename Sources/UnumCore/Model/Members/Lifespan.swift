// The time in which one incarnation of a member is known to have run.
//
// A node that moves, or restarts at another address, is listed twice until its old address is declared dead, perhaps
// under two names. But it never runs as both at once. So members whose lifespans share an instant are different nodes.

struct Lifespan: Equatable, Sendable {
  /// When we listed the incarnation. It had begun by then.
  let start: Instant
  /// When we sent the latest request that it has answered. The arrival of a datagram would prove nothing, because the
  /// network may deliver it after its sender has moved.
  private(set) var end: Instant

  init(from start: Instant) {
    self.start = start
    end = start
  }

  mutating func extend(to asked: Instant) { end = max(end, asked) }

  func contains(_ instant: Instant) -> Bool { start <= instant && instant < end }

  /// An instant that as many of these lifespans as possible contain; the latest start among equally good ones.
  static func mostSharedInstant(of lifespans: [Lifespan]) -> Instant {
    let lastStart = lifespans.lazy.map(\.start).max() ?? .distantFuture
    guard lifespans.contains(where: { $0.end <= lastStart }) else { return lastStart }
    let ends = lifespans.map(\.end).filter { $0 <= lastStart }.sorted()
    var best = (instant: lastStart, count: 0)
    for (index, start) in lifespans.map(\.start).sorted().enumerated() {
      let count = index + 1 - BinarySearch.first(below: ends.count) { ends[$0] > start }
      if count >= best.count { best = (start, count) }
    }
    return best.instant
  }
}
