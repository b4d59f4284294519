internal import UnumCore

/// Since when each pair of hosts has reached each other with nothing in the way.
struct PathHistory {
  /// The times by pair of hosts; the distant future while something is in the way.
  private var clearSince: [[Instant]] = []
  /// Since when names have resolved correctly.
  private(set) var namesCorrectSince = Instant(microseconds: 0)

  /// The maximum number of hosts whose paths are tracked, as many as a trial can have. Each action looks at all pairs,
  /// which would be too slow for a thousand hosts.
  static let maximumHosts = 50

  func clearSince(_ one: Int, _ other: Int) -> Instant {
    guard one < clearSince.count, other < clearSince.count else { return .distantFuture }
    return clearSince[one][other]
  }

  /// Updates the paths after an action. `isQuiet` means that there is no random loss, no long delay and no flood.
  mutating func updatePaths(_ snapshot: HostsSnapshot, _ network: Network, isQuiet: Bool, namesAreCorrect: Bool) {
    let count = snapshot.hosts.count
    guard count <= PathHistory.maximumHosts else { return }
    while clearSince.count < count { clearSince.append([]) }
    for host in clearSince.indices {
      while clearSince[host].count < count { clearSince[host].append(.distantFuture) }
    }
    func isOpenBothWays(_ one: Int, _ other: Int) -> Bool {
      network.isUnimpaired(from: one, to: other) && network.isUnimpaired(from: other, to: one)
    }
    for one in 0..<count {
      for other in (one + 1)..<count {
        let areHealthy = snapshot.isHealthy(one) && snapshot.isHealthy(other)
        let isClear = isQuiet && areHealthy && isOpenBothWays(one, other)
        let start = startOfPeriod(clearSince[one][other], holdsNow: isClear, at: snapshot.time)
        clearSince[one][other] = start
        clearSince[other][one] = start
      }
    }
    namesCorrectSince = startOfPeriod(namesCorrectSince, holdsNow: namesAreCorrect, at: snapshot.time)
  }

  /// Since when a condition has held without a break; the distant future if it does not hold now.
  private func startOfPeriod(_ previousStart: Instant, holdsNow: Bool, at now: Instant) -> Instant {
    guard holdsNow else { return .distantFuture }
    let heldBefore = previousStart <= now
    return heldBefore ? previousStart : now
  }
}
