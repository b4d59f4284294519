// Checks a cluster that has settled after the faults: each node accepts a write that reaches all others, nobody is
// accused, and one node leaves. All this must hold at once, not within a bound, so it is the strictest part of a trial.

internal import UnumCore

/// The rules of a quiescent cluster.
package enum QuiescenceCheck {
  /// Writes to every node, and lets the last one leave.
  package static func run(on cluster: inout Cluster) {
    guard cluster.violation == nil else { return }
    checkLosses(&cluster)
    // Voters that have lost their majority keep trying.
    if cluster.roles == nil || ConvergedVotersCheck.canDecide(cluster) { checkTraffic(&cluster) }
    let accusations = cluster.membershipLog.falseAlarms.suspicions
    if cluster.roles == nil {
      for host in cluster.running where cluster.violation == nil { checkWrite(on: host, &cluster) }
    } else {
      ConvergedVotersCheck.run(on: &cluster)
      if let host = cluster.running.last { checkMajority(on: host, &cluster) }
    }
    if cluster.violation == nil, cluster.membershipLog.falseAlarms.suspicions > accusations {
      cluster.breaks(.quiescent, 0, "somebody was accused on a quiet network")
    }
    if cluster.violation == nil { checkAwareness(&cluster) }
    if cluster.violation == nil { StatusCheck.run(on: &cluster) }
    if cluster.violation == nil { checkLeave(&cluster) }
  }

  /// Checks that each process has counted its lost writes: those that did not lead to the stamp that all now hold.
  private static func checkLosses(_ cluster: inout Cluster) {
    for host in cluster.running {
      let status = cluster.status(of: host)
      // A node whose clock was wrong by years gave up a stamp, and nobody knows what led to the next one.
      guard status.retractions == 0, let real = cluster.losses(of: host) else { continue }
      let counted = Int(status.overwrittenWrites)
      let reported = cluster.invariants.overwritten(host)
      if counted > reported {
        cluster.breaks(.lossesAreReal, host, "counts \(counted) overwritten writes, and reported \(reported)")
      }
      if counted < reported || counted + Int(status.unknownWrites) < real {
        let known = "\(counted) overwritten writes and \(status.unknownWrites) unknown ones"
        cluster.breaks(.lossesAreCounted, host, "counts \(known), reported \(reported), and lost \(real)")
      }
    }
  }

  /// Runs until a second passes in which nodes send little more than their probes.
  package static func checkTraffic(_ cluster: inout Cluster) {
    let end = cluster.time + trafficTimeout
    let period = cluster.hosts.map(\.settings.period).min() ?? .seconds(1)
    // A ping and an ack in each period, a third datagram if the two have not met, and room for an answer to a contact.
    let idle = cluster.running.count * (Int(3 / period.inSeconds) + 1) + polls(cluster)
    while cluster.violation == nil {
      let before = sentWithoutContacts(cluster)
      cluster.run(for: .seconds(1))
      let sent = sentWithoutContacts(cluster) - before
      guard sent > idle else { return }
      if cluster.time >= end {
        return cluster.breaks(.stormsEnd, 0, "\(sent) datagrams in a second, and \(idle) are idle")
      }
    }
  }

  /// The datagrams of polls per second. Voters poll each other every second, and other nodes poll them every two.
  private static func polls(_ cluster: borrowing Cluster) -> Int {
    let voters = cluster.running.count { cluster.votingDisk(of: $0) != nil }
    return 2 * voters * (voters - 1) + (cluster.running.count - voters) * voters
  }

  /// The datagrams sent so far, without joins: nodes contact lost members and their seeds' unused addresses for ever.
  private static func sentWithoutContacts(_ cluster: borrowing Cluster) -> Int {
    cluster.sent.datagrams - cluster.running.reduce(0) { $0 + Int(cluster.nodes[$1].counters.datagrams(.join, .sent)) }
  }

  /// How long traffic may stay up after all nodes agree: until the last pulls have found nothing.
  private static let trafficTimeout: Duration = .seconds(10)

  private static func checkWrite(on host: Int, _ cluster: inout Cluster) {
    let value = Int64(1_000_000 + host)
    cluster.perform(.set(host, value))
    cluster.run(for: .milliseconds(400))
    checkMajority(on: host, &cluster)
    if cluster.violation == nil, cluster.nodes[host].stamp.value != value {
      cluster.breaks(.writable, host, "a write was refused or lost on a quiet network")
    }
    if cluster.violation == nil, let (host, finding) = cluster.disagreement() {
      cluster.breaks(.quiescent, host, finding.detail)
    }
  }

  /// Asks for a majority of copies of the host's stamp, and waits for the answer.
  private static func checkMajority(on host: Int, _ cluster: inout Cluster) {
    cluster.lastReceipt = nil
    cluster.perform(.awaitCopies(host, .majority))
    cluster.run(for: .milliseconds(600))
    guard let size = cluster.hosts[host].settings.size, 2 * cluster.running.count > size,
      let receipt = cluster.lastReceipt, receipt.outcome != .copied
    else { return }
    cluster.breaks(
      .majorityIsReached, host,
      "has \(receipt.copies) of \(receipt.needed) copies, and \(cluster.running.count) nodes run")
  }

  /// Checks that every node comes to see all others as current. A node that got the push by chance shows it at once.
  /// The others do at their next probe, as prober or target, which comes to each pair within two rounds of the list.
  private static func checkAwareness(_ cluster: inout Cluster) {
    let running = cluster.running
    let interval = running.map { cluster.nodes[$0].probeInterval }.max() ?? .zero
    // Voters finish their writes sooner, when local health may still be poor and a round of probes far from its end.
    let end = cluster.time + interval * (cluster.roles == nil ? 2 : 4) * running.count
    while cluster.violation == nil {
      var unaware: (host: Int, member: Member)?
      for host in running {
        let view = cluster.status(of: host)
        cluster.check(view, of: host)
        guard cluster.violation == nil else { return }
        let other = view.members.first { member in
          let isRunning = cluster.owner(of: member.address).map { running.contains($0) } ?? false
          return isRunning && member.convergence != nil && member.convergence != .current
        }
        if let other { unaware = unaware ?? (host, other) }
      }
      guard let (host, member) = unaware else { return }
      let shown = member.convergence.map(\.rawValue) ?? ""
      if cluster.time >= end {
        return cluster.breaks(.allAreCurrent, host, "shows \(member.address) as \(shown), long after a write")
      }
      cluster.run(for: checkInterval)
    }
  }

  private static let checkInterval: Duration = .milliseconds(100)

  /// Checks that the others hear of a leave. Otherwise they would mark the node dead, and raise an alarm.
  private static func checkLeave(_ cluster: inout Cluster) {
    guard let leaver = cluster.running.last, cluster.running.count > 1 else { return }
    let address = cluster.hosts[leaver].address
    let known = cluster.membershipLog.changes.count
    cluster.perform(.leave(leaver))
    // A leave takes its timeout at most, and a round trip or two to be passed on.
    cluster.run(for: cluster.hosts[leaver].settings.leaveTimeout + .milliseconds(200))
    guard cluster.violation == nil else { return }
    if cluster.hosts[leaver].activity == .running {
      return cluster.breaks(.leaveEnds, leaver, "was asked to leave and has not")
    }
    let news = cluster.membershipLog.changes[known...].filter { $0.address == address }
    let missed = cluster.running.filter { host in
      cluster.status(of: host).members.first { $0.address == address }?.status != .left
        || news.contains { $0.observer == host && $0.to == .dead }
    }
    // Rumours end after a bounded number of packets, so one leave in some thousand misses somebody, who finds it dead
    // instead. It is a bug only if most nodes miss it.
    guard let first = missed.first, 2 * missed.count > cluster.running.count else { return }
    cluster.breaks(
      .goodbyeIsHeard, first, "and \(missed.count - 1) more did not hear that n\(leaver) left, or found it dead before")
  }
}
