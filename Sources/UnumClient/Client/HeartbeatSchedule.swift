/// When a named watch owes a heartbeat to each node that it has told its name.
///
/// A heartbeat says which stamp the watch's reader has applied. Writes wait for that, so each change makes one due.
struct HeartbeatSchedule {
  private struct Recipient {
    let node: Endpoint
    var dueAt: ContinuousClock.Instant
    /// The applied stamp in the last heartbeat.
    var reported: Stamp?
  }

  /// The least time between two heartbeats to a node. Each takes a new connection, so a shorter time would burden the
  /// node during a stream of writes. A longer one would delay the writes that wait for the watch.
  static let spacing: Duration = .milliseconds(100)
  /// The pause after a heartbeat has failed. If it was the first, its node raises an alarm within five seconds.
  private static let retryDelay: Duration = .seconds(2)

  private var recipients: [Endpoint.ID: Recipient] = [:]
  /// The nodes with a heartbeat under way. They get no other, because an older stamp could then arrive last.
  private var busyNodes: Set<Endpoint.ID> = []
  /// When the `spacing` after each node's last heartbeat ends.
  private var pauseEnds: [Endpoint.ID: ContinuousClock.Instant] = [:]

  /// Makes a heartbeat due at once, because the node may have restarted and forgotten the last one.
  mutating func streamOpened(to node: Endpoint, at now: ContinuousClock.Instant) {
    recipients[node.id] = Recipient(node: node, dueAt: now)
  }

  mutating func streamEnded(from node: Endpoint) { recipients[node.id] = nil }

  mutating func heartbeatEnded(to node: Endpoint, hasFailed: Bool, at now: ContinuousClock.Instant) {
    busyNodes.remove(node.id)
    guard hasFailed, let dueAt = recipients[node.id]?.dueAt else { return }
    recipients[node.id]?.dueAt = min(dueAt, now + Self.retryDelay)
  }

  /// Returns the nodes whose heartbeat is due, and schedules their next one.
  mutating func takeDueNodes(applied: Stamp?, at now: ContinuousClock.Instant, interval: Duration) -> [Endpoint] {
    pauseEnds = pauseEnds.filter { $0.value > now }
    let dueRecipients = recipients.values.filter { $0.dueAt <= now || $0.reported != applied }
    let dueNodes = dueRecipients.map(\.node).filter { !busyNodes.contains($0.id) && pauseEnds[$0.id] == nil }
    for node in dueNodes {
      recipients[node.id] = Recipient(node: node, dueAt: now + interval, reported: applied)
      busyNodes.insert(node.id)
      pauseEnds[node.id] = now + Self.spacing
    }
    return dueNodes
  }
}
