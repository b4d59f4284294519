// Asks a settled cluster for its status, which must be complete, and must show exactly the members' alarms.

internal import UnumCore

enum StatusCheck {
  /// Gives every second host an alarm, and asks the first host.
  /// - Parameter allowsUnheard: whether the network loses datagrams, so that a member may miss all its pings.
  static func run(on cluster: inout Cluster, allowsUnheard: Bool = false) {
    guard let queriedHost = cluster.running.first else { return }
    for host in cluster.running { cluster.perform(.setAlarms(host, alarms(of: host))) }
    guard let status = status(of: queriedHost, &cluster) else {
      return cluster.recordViolation(.allAreCurrent, on: queriedHost, "has no status after \(timeLimit)")
    }
    for member in status.members where member.isActive && !member.isSelf {
      guard let host = cluster.owner(of: member.address), cluster.hosts[host].activity == .running else { continue }
      let isCorrect = member.convergence == .current && member.alarms == alarms(of: host).names
      if isCorrect { continue }
      if allowsUnheard, member.convergence == .unheard { continue }
      let shown = member.convergence?.rawValue ?? ""
      cluster.recordViolation(
        .allAreCurrent, on: queriedHost, "has a status with n\(host) as \(shown), and its alarms as \(member.alarms)")
    }
  }

  private static func status(of host: Int, _ cluster: inout Cluster) -> StatusSnapshot? {
    let stamp = cluster.nodes[host].stamp
    cluster.statusRounds[host] = nil
    cluster.perform(.askStatus(host))
    let round = cluster.nodes[host].wantedStatusRound
    let isFinished = cluster.run(until: cluster.time + timeLimit, or: { $0.statusRounds[host] == round })
    guard isFinished else { return nil }
    return cluster.nodes[host].polledStatus(of: stamp, at: cluster.readClock(of: host))
  }

  private static func alarms(of host: Int) -> AlarmSet {
    if host.isMultiple(of: 2) { return AlarmSet(rawValue: 0) }
    // Use the host's number as a bit pattern, so that hosts have different alarms.
    return AlarmSet(rawValue: UInt32(host))
  }

  /// Longer than collecting a status can take among ten thousand members.
  private static let timeLimit: Duration = .seconds(60)
}
