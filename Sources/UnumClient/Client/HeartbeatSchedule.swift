/// When a named watch owes a heartbeat to each node that it has told its name.
struct HeartbeatSchedule {
  /// The pause after a heartbeat has failed. If it was the first, its node raises an alarm within five seconds.
  private static let retryDelay: Duration = .seconds(2)

  private var heartbeats: [Endpoint.ID: (node: Endpoint, dueAt: ContinuousClock.Instant)] = [:]

  /// Makes a heartbeat due at once, because the node may have restarted and forgotten the last one.
  mutating func streamOpened(to node: Endpoint, at now: ContinuousClock.Instant) {
    heartbeats[node.id] = (node, now)
  }

  mutating func streamEnded(from node: Endpoint) { heartbeats[node.id] = nil }

  mutating func heartbeatFailed(to node: Endpoint, at now: ContinuousClock.Instant) {
    heartbeats[node.id]?.dueAt = now + Self.retryDelay
  }

  /// Returns the nodes whose heartbeat is due, and schedules their next one.
  mutating func takeDueNodes(at now: ContinuousClock.Instant, interval: Duration) -> [Endpoint] {
    let dueNodes = heartbeats.values.filter { $0.dueAt <= now }.map(\.node)
    for node in dueNodes { heartbeats[node.id]?.dueAt = now + interval }
    return dueNodes
  }
}
