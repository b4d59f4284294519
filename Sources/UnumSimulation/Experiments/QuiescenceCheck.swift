// Checks a cluster that has settled after the faults: each node accepts a write that reaches all others, no member is
// suspected, and one node leaves. Nodes get no time to recover from a failure here, so this is the strictest part of a
// trial.

internal import UnumCore

/// The rules of a quiescent cluster.
package enum QuiescenceCheck {
  /// Writes to every node, and lets the last one leave.
  package static func run(on cluster: inout Cluster) {
    guard cluster.violation == nil else { return }
    checkLosses(&cluster)
    let hasVoters = cluster.roles != nil
    // Voters that have lost their majority keep retrying, so their traffic never becomes idle.
    if !hasVoters || ConvergedVotersCheck.canDecide(cluster) { checkTraffic(&cluster) }
    let suspicionsBefore = cluster.membershipLog.falseAlarms.suspicions
    if hasVoters {
      ConvergedVotersCheck.run(on: &cluster)
      if let host = cluster.running.last, ConvergedVotersCheck.canDecide(cluster) { write(.add(1), on: host, &cluster) }
    } else {
      for host in cluster.running where cluster.violation == nil { checkWrite(on: host, &cluster) }
    }
    if cluster.violation == nil, cluster.membershipLog.falseAlarms.suspicions > suspicionsBefore {
      cluster.recordViolation(.quiescent, on: 0, "somebody was accused on a quiet network")
    }
    if cluster.violation == nil { checkAllSeeEachOtherAsCurrent(&cluster) }
    if cluster.violation == nil { StatusCheck.run(on: &cluster) }
    if cluster.violation == nil { checkLeave(&cluster) }
  }

  /// Checks that each process has counted the losses that it reported.
  private static func checkLosses(_ cluster: inout Cluster) {
    for host in cluster.running {
      let status = cluster.status(of: host)
      let counted = (overwritten: Int(status.overwrittenWrites), unknown: Int(status.unknownWrites))
      let reported = cluster.invariants.reportedLosses(of: host)
      guard counted != reported else { continue }
      cluster.recordViolation(.lossesAreCounted, on: host, "counts \(counted), and reported \(reported)")
    }
  }

  /// Runs until a second passes in which nodes send little more than their probes.
  package static func checkTraffic(_ cluster: inout Cluster) {
    let deadline = cluster.time + trafficTimeout
    let period = cluster.hosts.map(\.settings.period).min() ?? .seconds(1)
    // Each period has a ping and an ack, and a third datagram if the two nodes are new to each other. One more datagram
    // a second allows for the response to a `join`.
    let idlePerNode = Int(3 / period.inSeconds) + 1
    let idleLimit = cluster.running.count * idlePerNode + pollDatagrams(cluster)
    while cluster.violation == nil {
      let before = sentWithoutJoins(cluster)
      cluster.run(for: .seconds(1))
      let sent = sentWithoutJoins(cluster) - before
      guard sent > idleLimit else { return }
      if cluster.time >= deadline {
        return cluster.recordViolation(.stormsEnd, on: 0, "\(sent) datagrams in a second, and \(idleLimit) are idle")
      }
    }
  }

  /// The datagrams of polls per second. Voters poll each other every second, and other nodes poll them every two.
  private static func pollDatagrams(_ cluster: borrowing Cluster) -> Int {
    let voters = cluster.running.count { cluster.votingDisk(of: $0) != nil }
    let followers = cluster.running.count - voters
    let datagramsPerPoll = 2
    let secondsPerFollowerPoll = 2
    let amongVoters = datagramsPerPoll * voters * (voters - 1)
    let withFollowers = datagramsPerPoll * followers * voters / secondsPerFollowerPoll
    return amongVoters + withFollowers
  }

  /// The datagrams sent so far, without joins. Even idle nodes keep sending joins, to lost members and to seed
  /// addresses where no node runs.
  private static func sentWithoutJoins(_ cluster: borrowing Cluster) -> Int {
    var joins = 0
    for host in cluster.running { joins += Int(cluster.nodes[host].counters.datagrams(.join, .sent)) }
    return cluster.sent.datagrams - joins
  }

  /// How long traffic may stay up after all nodes agree: until the last pulls have found nothing.
  private static let trafficTimeout: Duration = .seconds(10)

  private static func checkWrite(on host: Int, _ cluster: inout Cluster) {
    let value = Int64(1_000_000 + host)
    write(.set(value), on: host, &cluster)
    if cluster.violation == nil, cluster.nodes[host].stamp.value != value {
      cluster.recordViolation(.writable, on: host, "a write was refused or lost on a quiet network")
    }
    if cluster.violation == nil, let (host, finding) = cluster.disagreement() {
      cluster.recordViolation(.quiescent, on: host, finding.detail)
    }
  }

  /// Writes, and gives the write a second to spread. If the cluster has a size, the client waits for a majority.
  private static func write(_ change: Write.Change, on host: Int, _ cluster: inout Cluster) {
    let size = cluster.hosts[host].settings.size
    let write = size == nil ? Write(change) : Write(change).waiting(for: .majority, within: .milliseconds(950))
    cluster.lastReceipt = nil
    cluster.perform(.write(host, write))
    cluster.run(for: .seconds(1))
    guard let size, let receipt = cluster.lastReceipt else { return }
    let isMajorityRunning = 2 * cluster.running.count > size
    let hasWaitFailed = receipt.outcome != .copied
    guard isMajorityRunning, hasWaitFailed else { return }
    cluster.recordViolation(
      .majorityIsReached, on: host,
      "has \(receipt.copies) of \(receipt.needed) copies, and \(cluster.running.count) nodes run")
  }

  /// Checks that every node comes to see all others as current. If one node pushed the last write to another, both know
  /// at once. Any other pair learns it when one probes the other, which happens within two rounds of probes.
  private static func checkAllSeeEachOtherAsCurrent(_ cluster: inout Cluster) {
    let running = cluster.running
    let interval = running.map { cluster.nodes[$0].probeInterval }.max() ?? .zero
    // With voters, the preceding checks end sooner. Probes may then still be slowed by poor local health, so we allow
    // twice as many rounds.
    let hasVoters = cluster.roles != nil
    let probeRounds = hasVoters ? 4 : 2
    let deadline = cluster.time + interval * probeRounds * running.count
    while cluster.violation == nil {
      var firstOutdatedView: (host: Int, member: Member)?
      for host in running {
        let view = cluster.status(of: host)
        cluster.check(view, of: host)
        guard cluster.violation == nil else { return }
        let laggingMember = view.members.first { member in
          guard let owner = cluster.owner(of: member.address), running.contains(owner) else { return false }
          return member.convergence == .behind || member.convergence == .unheard
        }
        if firstOutdatedView == nil, let laggingMember { firstOutdatedView = (host, laggingMember) }
      }
      guard let (host, member) = firstOutdatedView else { return }
      let shown = member.convergence?.rawValue ?? ""
      if cluster.time >= deadline {
        return cluster.recordViolation(
          .allAreCurrent, on: host, "shows \(member.address) as \(shown), long after a write")
      }
      cluster.run(for: checkInterval)
    }
  }

  private static let checkInterval: Duration = .milliseconds(100)

  /// Checks that the others hear of a leave. Otherwise they would mark the node dead, and raise an alarm.
  private static func checkLeave(_ cluster: inout Cluster) {
    guard let leaver = cluster.running.last, cluster.running.count > 1 else { return }
    let address = cluster.hosts[leaver].address
    let changesBefore = cluster.membershipLog.changes.count
    cluster.perform(.leave(leaver))
    // A leave takes at most `leaveTimeout`. The news then needs a round trip or two to spread.
    cluster.run(for: cluster.hosts[leaver].settings.leaveTimeout + .milliseconds(200))
    guard cluster.violation == nil else { return }
    if cluster.hosts[leaver].activity == .running {
      return cluster.recordViolation(.leaveEnds, on: leaver, "was asked to leave and has not")
    }
    let statusChanges = cluster.membershipLog.changes[changesBefore...].filter { $0.address == address }
    let uninformedHosts = cluster.running.filter { host in
      let listed = cluster.status(of: host).members.first { $0.address == address }
      let wasDeclaredDead = statusChanges.contains { $0.observer == host && $0.to == .dead }
      return listed?.status != .left || wasDeclaredDead
    }
    // Rumours end after a bounded number of packets, so in one of a few thousand leaves, some node misses the rumour
    // and declares the leaver dead. It is a bug only if most nodes miss the rumour.
    let didMostMiss = 2 * uninformedHosts.count > cluster.running.count
    guard didMostMiss, let firstHost = uninformedHosts.first else { return }
    cluster.recordViolation(
      .goodbyeIsHeard, on: firstHost,
      "and \(uninformedHosts.count - 1) more did not hear that n\(leaver) left, or found it dead before")
  }
}
