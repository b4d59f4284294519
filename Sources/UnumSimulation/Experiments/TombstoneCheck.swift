// Checks tombstone expiry, with hours shortened to a minute. Nodes must forget dead members. A node that was paused
// until the others forgot it must rejoin. A node that was down for that long must return as an unverified peer.
//
// A trial with short tombstone lifetimes runs this after its faults, where no other fault can hide a problem. Real
// hours would be too slow: a quiet hour of five nodes takes as long as fifteen trials.

internal import UnumCore

/// The rules about tombstone expiry.
enum TombstoneCheck {
  /// Lets the tombstone lifetime pass while some hosts are down, and again while some are paused. Both groups return.
  static func run(on cluster: inout Cluster, returning: Range<Int>, within bound: Duration, seed: UInt64) {
    guard cluster.violation == nil else { return }
    let lifetime = cluster.hosts.map(\.settings.tombstoneLifetime).max() ?? .zero
    // Allow for the time to detect a death, and for the periodic check that removes expired tombstones.
    let timeToForget = lifetime + Node.forgetInterval * 2 + detectionTime
    cluster.run(for: timeToForget)
    let hostWithTombstone = cluster.running.first { host in
      cluster.status(of: host).members.contains { !$0.status.isActive }
    }
    if let hostWithTombstone {
      let detail = "still lists a member that has been gone for over \(lifetime.inSeconds) s"
      return cluster.recordViolation(.deadAreForgotten, on: hostWithTombstone, detail)
    }
    // Nobody knows the hosts that return now, and they know nobody.
    for host in returning { cluster.perform(.start(host)) }
    cluster.settle(within: bound)
    guard cluster.violation == nil else { return }
    checkLongPause(of: timeToForget, within: bound, seed: seed, &cluster)
  }

  /// Pauses some or all nodes for this long, and crashes one of the others meanwhile.
  private static func checkLongPause(
    of timeToForget: Duration, within bound: Duration, seed: UInt64, _ cluster: inout Cluster
  ) {
    var generator = Generator(seed: seed, for: "sleep")
    let pausesAll = generator.chance(0.25)
    let pausedHosts = cluster.running.filter { _ in pausesAll || generator.chance(0.5) }
    for host in pausedHosts { cluster.perform(.pause(host)) }
    // `running` excludes the paused hosts.
    let victim = cluster.running.last
    if let victim { cluster.perform(.crash(victim)) }
    cluster.run(for: timeToForget)
    // Wait again if needed. If only one node runs, it gets no acks, so its local health worsens and slows detection.
    if let victim, isListedAsActive(victim, on: cluster) { cluster.run(for: timeToForget) }
    let resumedAt = cluster.time
    for host in pausedHosts { cluster.perform(.resume(host)) }
    // Within a few seconds, nodes compare their lists and pull where they differ.
    cluster.run(for: .seconds(5))
    let resurrection = cluster.membershipLog.changes.first { change in
      guard change.time >= resumedAt else { return false }
      let isNewlyListed = change.from == nil && change.to == .alive
      return isNewlyListed && !change.wasRunning
    }
    if cluster.violation == nil, let resurrection {
      let detail = "lists \(resurrection.address) again, because a paused node remembered it"
      return cluster.recordViolation(.deadAreForgotten, on: resurrection.observer, detail)
    }
    cluster.settle(within: bound)
    if let victim { cluster.perform(.start(victim)) }
    cluster.settle(within: bound)
  }

  /// Whether a running node lists this host's process as active.
  private static func isListedAsActive(_ victim: Int, on cluster: borrowing Cluster) -> Bool {
    let address = cluster.hosts[victim].address
    return cluster.running.contains { host in
      cluster.status(of: host).members.contains { $0.address == address && $0.status.isActive }
    }
  }

  /// The time from a process's end or pause until the last node lists it as dead.
  private static let detectionTime: Duration = .seconds(10)
}
