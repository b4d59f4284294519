// Runs the last minute of each process again, as `/trace` does in production. That takes a twentieth of a trial's time.

internal import UnumCore

/// The rule about replays (see `ReplayRecorders`).
enum TraceReplayCheck {
  static func run(on cluster: inout Cluster) {
    for host in cluster.running where cluster.violation == nil {
      let now = cluster.readClock(of: host).monotonic
      guard let isExact = cluster.replays?.replayReproduces(cluster.nodes[host], on: host, at: now) else { continue }
      if !isExact { cluster.recordViolation(.replaysAreExact, on: host, "the same events made another node") }
    }
  }
}
