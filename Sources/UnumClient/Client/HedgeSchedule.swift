/// Decides which node a hedged request asks next.
struct HedgeSchedule {
  private struct Attempts {
    var latest: ContinuousClock.Instant
    /// The error of the last attempt that has ended.
    var error: StoreError?
    var open = 0
  }

  /// The longest time to ask all nodes once. With a long interval, a silent node could delay them for minutes.
  private static let longestRound: Duration = .seconds(2)
  /// The pause before a node that has failed is asked again, as for a watch.
  private static let longestPause: Duration = .seconds(1)

  let interval: Duration
  private var attempts: [String: Attempts] = [:]

  init(interval: Duration) { self.interval = interval }

  var hasBegun: Bool { !attempts.isEmpty }

  /// The time between two attempts, unless one fails.
  func pause(among nodes: [Endpoint]) -> Duration {
    min(min(interval, Self.longestRound) / max(nodes.count, 1), Self.longestPause)
  }

  /// The first node that has not been asked, or else the most overdue one; nil if none is due.
  mutating func next(among nodes: [Endpoint], at now: ContinuousClock.Instant) -> Endpoint? {
    let usable = nodes.filter { $0.lookup != .pending }
    let due = usable.compactMap { node in
      attempts[node.name].map {
        (node: node, time: $0.latest + ($0.open > 0 ? interval : min(interval, Self.longestPause)))
      }
    }
    let again = due.filter { $0.time <= now }.min { $0.time < $1.time }?.node
    guard let node = usable.first(where: { attempts[$0.name] == nil }) ?? again else { return nil }
    attempts[node.name, default: Attempts(latest: now)].latest = now
    attempts[node.name]?.open += 1
    return node
  }

  mutating func record(_ error: StoreError, of node: Endpoint) {
    attempts[node.name]?.error = error
    attempts[node.name]?.open -= 1
  }

  /// The last errors of these nodes as one; nil if there is none. The result is a refusal only if all of the cluster's
  /// nodes that answered refuse for good, because nodes get new tokens at different times.
  func failure(among nodes: [Endpoint]) -> (error: StoreError, isFromAll: Bool)? {
    let failures = nodes.compactMap { attempts[$0.name]?.error?.failures.last }
    guard !failures.isEmpty else { return nil }
    let ours = failures.filter { $0.state != nil }
    let refusal = ours.allSatisfy { $0.refusal?.isFinal == true } ? ours.first : nil
    return (refusal.map { .refused($0) } ?? StoreError(afterAll: failures), failures.count == nodes.count)
  }
}
