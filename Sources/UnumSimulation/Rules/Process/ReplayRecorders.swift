// Checks that a node is deterministic: it depends on nothing but its events.
//
// Everything that repeats a run relies on that: a trial's seed, and `/trace`, which shows what a node in production
// did. If a node read a clock by itself, or depended on the order of a hash table, no other rule would notice.

internal import UnumCore

/// Records what the hosts' processes see, and runs it again.
struct ReplayRecorders {
  private var past: [EventRecorder] = []

  /// The bytes for each host. A minute of a quiet node takes a tenth of them; of a flooded node, a few seconds fit.
  private static let memory = 1 << 20

  /// Begins an empty recording for a host's new process.
  mutating func processStarted(on host: Int) {
    while past.count <= host { past.append(EventRecorder(limit: ReplayRecorders.memory)) }
    past[host] = EventRecorder(limit: ReplayRecorders.memory)
  }

  /// Whether to call `begin` before the next event. Passing the node in each time would copy it.
  func isDue(_ host: Int, at time: Instant) -> Bool { past[host].isDue(at: time) }

  /// Saves this node as a starting point for replays.
  mutating func begin(_ host: Int, with node: Node, at time: Instant) { past[host].begin(node, at: time) }

  /// Records an event that the host's node is about to handle.
  mutating func append(_ event: Event, on host: Int, at now: Now, moreFollow: Bool) {
    past[host].append(event, at: now, moreFollow: moreFollow)
  }

  /// Whether replaying a host's last minute ends in this same node.
  func endsIn(_ node: Node, on host: Int, at time: Instant) -> Bool {
    guard let end = past[host].replay(since: time - .seconds(60), { _, _ in }) else { return true }
    return end == node
  }
}
