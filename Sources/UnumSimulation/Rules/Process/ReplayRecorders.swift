// Checks that a node is deterministic: it depends on nothing but its events.
//
// Everything that repeats a run relies on that: a trial's seed, and `/trace`, which shows what a node in production
// did. If a node read a clock by itself, or depended on the order of a hash table, no other rule would notice.

internal import UnumCore

/// Records what the hosts' processes see, and runs it again.
struct ReplayRecorders {
  private var recorders: [EventRecorder] = []

  /// The size of a recording. It holds ten minutes of a quiet node, or a few seconds of a flooded one.
  private static let bytesPerHost = 1 << 20

  /// Begins an empty recording for a host's new process.
  mutating func processStarted(on host: Int) {
    while recorders.count <= host { recorders.append(EventRecorder(limit: ReplayRecorders.bytesPerHost)) }
    recorders[host] = EventRecorder(limit: ReplayRecorders.bytesPerHost)
  }

  /// Whether to call `saveCheckpoint` before the next event. This is a separate call because passing the node with
  /// every event would copy it.
  func needsCheckpoint(_ host: Int, at time: Instant) -> Bool { recorders[host].needsNewSegment(at: time) }

  /// Saves this node as a starting point for replays.
  mutating func saveCheckpoint(_ host: Int, with node: Node, at time: Instant) { recorders[host].begin(node, at: time) }

  /// Records an event that the host's node is about to handle.
  mutating func append(_ event: Event, on host: Int, at now: Now, moreFollow: Bool) {
    recorders[host].append(event, at: now, moreFollow: moreFollow)
  }

  /// Whether replaying a host's last minute reproduces the state of `node`. True if there is nothing to replay.
  func replayReproduces(_ node: Node, on host: Int, at time: Instant) -> Bool {
    guard let replayedNode = recorders[host].replay(since: time - .seconds(60), { _, _ in }) else { return true }
    return replayedNode == node
  }
}
