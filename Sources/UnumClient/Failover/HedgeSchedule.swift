/// Decides which node a hedged request asks next.
struct HedgeSchedule {
  private struct Attempts {
    var lastStartedAt: ContinuousClock.Instant
    /// The failure of the last attempt that has ended.
    var failure: NodeError?
    var openCount = 0
  }

  /// The longest time to ask all nodes once. Without this limit, a long `interval` and one silent node could delay the
  /// other nodes' turns for minutes.
  private static let maximumRoundTime: Duration = .seconds(2)
  /// The pause before a node that has failed is asked again. A watch reconnects at the same pace.
  private static let maximumPause: Duration = .seconds(1)
  /// The limit of open attempts for one node. Without a limit, a slow event loop opens ever more connections, and never
  /// gets to read a response. The limit must also be high enough that dead connections never keep `unum lock` from
  /// trying again. That command makes up to 10 attempts to renew a lease. To take a long lease, it makes 13 attempts
  /// before the first one times out.
  static let maximumOpenAttempts = 13

  let interval: Duration
  private var attempts: [Endpoint.ID: Attempts] = [:]

  init(interval: Duration) { self.interval = interval }

  var hasAttempts: Bool { !attempts.isEmpty }

  /// The time between two attempts, unless one fails.
  func pause(among nodes: [Endpoint]) -> Duration {
    let roundTime = min(interval, Self.maximumRoundTime)
    let timePerNode = roundTime / max(nodes.count, 1)
    return min(timePerNode, Self.maximumPause)
  }

  /// How many failures and ticks share one look at all nodes. It is one until 32 nodes have been asked.
  func batchSize(among nodes: [Endpoint]) -> Int { max(min(attempts.count, nodes.count) / 16, 1) }

  /// Records up to this many new attempts, and returns their nodes: those that have not been asked, and then the most
  /// overdue ones.
  mutating func beginAttempts(_ limit: Int, among nodes: [Endpoint], at now: ContinuousClock.Instant) -> [Endpoint] {
    var ids: Set<Endpoint.ID> = []
    let usable = nodes.filter { $0.lookup != .pending && ids.insert($0.id).inserted }
    var chosen = Array(usable.lazy.filter { [attempts] in attempts[$0.id] == nil }.prefix(limit))
    if chosen.count < limit { chosen += overdueNodes(among: usable, at: now).prefix(limit - chosen.count) }
    for node in chosen {
      attempts[node.id, default: Attempts(lastStartedAt: now)].openCount += 1
      attempts[node.id]?.lastStartedAt = now
    }
    return chosen
  }

  /// The nodes that are due, the earliest first.
  private func overdueNodes(among nodes: [Endpoint], at now: ContinuousClock.Instant) -> [Endpoint] {
    var overdue: [(node: Endpoint, time: ContinuousClock.Instant)] = []
    for node in nodes {
      if let time = nextAttemptTime(of: node), time <= now { overdue.append((node, time)) }
    }
    return overdue.sorted { $0.time < $1.time }.map(\.node)
  }

  /// When to ask a node again; nil if one of its attempts must end first.
  private func nextAttemptTime(of node: Endpoint) -> ContinuousClock.Instant? {
    guard let earlier = attempts[node.id], earlier.openCount < Self.maximumOpenAttempts else { return nil }
    let isAwaitingResponse = earlier.openCount > 0
    let pause = isAwaitingResponse ? interval : min(interval, Self.maximumPause)
    return earlier.lastStartedAt + pause
  }

  mutating func record(_ error: StoreError, of node: Endpoint) {
    attempts[node.id]?.failure = error.failures.last
    attempts[node.id]?.openCount -= 1
  }

  func lastFailures(of nodes: [Endpoint]) -> [NodeError] {
    nodes.compactMap { attempts[$0.id]?.failure }
  }

  /// The last errors of these nodes, combined into one; nil if there is none.
  func failure(among nodes: [Endpoint]) -> (error: StoreError, haveAllFailed: Bool)? {
    let failures = lastFailures(of: nodes)
    guard !failures.isEmpty else { return nil }
    return (StoreError(afterAll: failures), failures.count == nodes.count)
  }
}
