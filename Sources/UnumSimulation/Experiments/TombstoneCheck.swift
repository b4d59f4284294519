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
    // Each node looks for members to forget now and then, and declaring a death takes time too.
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
    checkSleep(of: timeToForget, within: bound, seed: seed, &cluster)
  }

  /// Pauses some or all nodes for this long, and crashes one of the others meanwhile.
  private static func checkSleep(
    of timeToForget: Duration, within bound: Duration, seed: UInt64, _ cluster: inout Cluster
  ) {
    var generator = Generator(seed: seed, for: "sleep")
    let allSleep = generator.chance(0.25)
    let asleep = cluster.running.filter { _ in allSleep || generator.chance(0.5) }
    for host in asleep { cluster.perform(.pause(host)) }
    let victim = cluster.running.last
    if let victim { cluster.perform(.crash(victim)) }
    cluster.run(for: timeToForget)
    // A lone awake node gets no acks, so its local health worsens and detection may outlast `detectionTime`.
    if let victim, isListed(victim, on: cluster) { cluster.run(for: timeToForget) }
    let resumedAt = cluster.time
    for host in asleep { cluster.perform(.resume(host)) }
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

  /// Whether a node that is awake lists this host's process as active.
  private static func isListed(_ victim: Int, on cluster: borrowing Cluster) -> Bool {
    let address = cluster.hosts[victim].address
    return cluster.running.contains { host in
      cluster.status(of: host).members.contains { $0.address == address && $0.status.isActive }
    }
  }

  /// The time from a process's end or pause until the last node lists it as dead.
  private static let detectionTime: Duration = .seconds(10)
}
