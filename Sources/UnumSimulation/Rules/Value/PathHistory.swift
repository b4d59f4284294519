internal import UnumCore

/// Since when each pair of hosts has reached each other with nothing in the way.
struct PathHistory {
  /// The times by pair of hosts; the distant future while something is in the way.
  private var since: [[Instant]] = []
  /// Since when names have resolved correctly.
  private(set) var namesSince = Instant(microseconds: 0)

  /// The most hosts whose paths are tracked, as many as a trial can have. Each action looks at all pairs, which would
  /// be too slow for a thousand hosts.
  static let mostHosts = 50

  func since(_ one: Int, _ other: Int) -> Instant {
    one < since.count && other < since.count ? since[one][other] : .distantFuture
  }

  /// Updates the paths after an action. `isQuiet` says that only cuts lose datagrams, and there is no flood.
  mutating func updatePaths(_ now: HostsSnapshot, _ network: Network, isQuiet: Bool, namesAreTrue: Bool) {
    let count = now.hosts.count
    guard count <= PathHistory.mostHosts else { return }
    while since.count < count { since.append([]) }
    for index in since.indices { while since[index].count < count { since[index].append(.distantFuture) } }
    for one in 0..<count {
      for other in one + 1..<max(count, one + 1) {
        let isClear =
          isQuiet && now.isHealthy(one) && now.isHealthy(other) && network.isOpen(from: one, to: other)
          && network.isOpen(from: other, to: one)
        let start = isClear ? min(since[one][other], now.time) : .distantFuture
        since[one][other] = start
        since[other][one] = start
      }
    }
    namesSince = namesAreTrue ? min(namesSince, now.time) : .distantFuture
  }
}
