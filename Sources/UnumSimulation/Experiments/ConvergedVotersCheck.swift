// After the faults, voters must serve again, unless too many of their disks are gone. Then the history is checked.

internal import UnumCore

/// Counts of what clients and voters did in some trials. They show whether the trials tested anything.
package struct VotingTally: Equatable, Sendable {
  /// Operations, by their outcome. A failed condition, an overflow and a running timer are refusals; a missing result
  /// counts as unknown.
  package private(set) var done = 0
  package private(set) var refused = 0
  package private(set) var notApplied = 0
  package private(set) var unknown = 0
  /// How often the proposer changed, and how often a seat was vacated or filled.
  package private(set) var takeovers = 0
  package private(set) var reconfigurations = 0
  /// Clusters that had too few seated disks after the faults.
  package private(set) var majoritiesLost = 0

  init() {}

  init(of cluster: borrowing Cluster, hasMajority: Bool) {
    guard let voting = cluster.invariants.voting else { return }
    takeovers = voting.ledger.takeovers
    reconfigurations = voting.ledger.reconfigurations
    majoritiesLost = hasMajority ? 0 : 1
    // Count only clients' operations. The history also lists commits, which it marks with a negative `start`.
    for entry in voting.history.entries where entry.start > 0 {
      switch entry.outcome {
      case .done: done += 1
      case .conditionFailed, .overflow, .timerRunning: refused += 1
      case .notApplied: notApplied += 1
      default: unknown += 1
      }
    }
  }

  mutating func add(_ other: VotingTally) {
    done += other.done
    refused += other.refused
    notApplied += other.notApplied
    unknown += other.unknown
    takeovers += other.takeovers
    reconfigurations += other.reconfigurations
    majoritiesLost += other.majoritiesLost
  }
}

/// Checks that the voters of a cluster that has converged serve again.
enum ConvergedVotersCheck {
  /// Whether these hosts (by default, all running ones) form a quorum, according to the newest state on their disks.
  static func canDecide(_ cluster: borrowing Cluster, among hosts: [Int]? = nil) -> Bool {
    guard let roles = cluster.roles, let ledger = cluster.invariants.voting?.ledger else { return false }
    let disks = (hosts ?? cluster.running).compactMap { cluster.votingDisk(of: $0) }
    let state = ledger.newest(on: disks)
    // After a disk was restored, a node may show a later stamp than the disks have. Then the voters must not decide.
    let storedStamp = max(state.stamp, roles.initial)
    if cluster.running.contains(where: { cluster.stamp(of: $0) > storedStamp }) { return false }
    let needsBootstrap = state.round == 0
    if needsBootstrap { return disks.count == roles.voters.count }
    return CommitLedger.isQuorum(disks, of: state)
  }

  /// Sends an add to every node, checks that all nodes show the result, and then sends each a read.
  static func run(on cluster: inout Cluster) {
    checkAdds(on: cluster.running, &cluster)
    guard canDecide(cluster) else { return }
    cluster.run(for: .milliseconds(400))
    let disks = cluster.running.compactMap { cluster.votingDisk(of: $0) }
    guard let decided = cluster.invariants.voting?.ledger.newest(on: disks).stamp else { return }
    for host in cluster.running {
      if cluster.stamp(of: host) != decided {
        cluster.recordViolation(
          .consensusResumes, on: host, "shows \(cluster.stamp(of: host)), and the disks have \(decided)")
      }
      if cluster.nodes[host].state.unreadyReason == nil { continue }
      cluster.recordViolation(.readyInTheEnd, on: host, "serves writes, and is not ready")
    }
    checkReads(&cluster)
  }

  /// Checks that an add succeeds on each host while the hosts form a quorum. A failed add is retried for
  /// `recoveryTime`. If `timeout` is nil, the add is also tried at least `minimumTries` times.
  static func checkAdds(on hosts: [Int], timeout: Duration? = nil, _ cluster: inout Cluster) {
    var deadline = cluster.time + recoveryTime
    for host in hosts {
      for tries in 1... {
        let outcome = request(.add(1), on: host, within: timeout, &cluster)
        guard cluster.violation == nil, canDecide(cluster, among: hosts) else { return }
        if case .done = outcome { break }
        // The faults had interrupted a timed write, and our add has just caused it to commit. Adds are refused while
        // its timer runs, so wait for the timer.
        if case .timerRunning = outcome, tries <= minimumTries {
          checkTimersEnd(on: hosts, &cluster)
          deadline = cluster.time + recoveryTime
        }
        let hasTriedEnough = tries >= minimumTries || timeout != nil
        if cluster.time >= deadline, hasTriedEnough {
          let reason = outcome?.description ?? "no answer"
          return cluster.recordViolation(.consensusResumes, on: host, "an add on a quiet network fails: \(reason)")
        }
        cluster.run(for: .milliseconds(100))
      }
    }
  }

  /// Checks that the voters end these hosts' timed writes without a client's help, as long as they can decide.
  static func checkTimersEnd(on hosts: [Int], _ cluster: inout Cluster) {
    for host in hosts where cluster.stamp(of: host).timer != nil {
      let stamp = cluster.stamp(of: host)
      let timeLeft = hosts.compactMap { cluster.status(of: $0).timeLeft }.max() ?? .zero
      // An attempt to end the timer that began during the faults may have to time out first.
      let deadline = cluster.time + timeLeft + cluster.hosts[host].settings.consensusTimeout + recoveryTime
      while cluster.violation == nil, cluster.stamp(of: host) == stamp, canDecide(cluster, among: hosts) {
        guard cluster.time < deadline else {
          return cluster.recordViolation(
            .timersEndWithQuorum, on: host, "shows \(stamp.description) long after its time")
        }
        cluster.run(for: .milliseconds(100))
      }
    }
  }

  private static func checkReads(_ cluster: inout Cluster) {
    // Wait until the disks are idle. A voter syncs once more shortly after the last round, and we must not blame that
    // sync on a read.
    while cluster.violation == nil, cluster.time < cluster.lastSync + .milliseconds(200) {
      cluster.run(for: .milliseconds(200))
    }
    let lastSyncBeforeReads = cluster.lastSync
    for host in cluster.running {
      let outcome = request(.read, on: host, &cluster)
      if outcome != .done(cluster.stamp(of: host)) {
        let reason = outcome?.description ?? "no answer"
        cluster.recordViolation(.consensusResumes, on: host, "a read on a quiet network fails: \(reason)")
      }
      if cluster.lastSync != lastSyncBeforeReads {
        cluster.recordViolation(.readsNeedNoSync, on: host, "a read makes a disk sync")
      }
    }
  }

  /// How long voters may take to recover: to notice that a duplicate name is gone, to take over and to fill a seat.
  private static let recoveryTime: Duration = .seconds(5)
  /// The fewest tries of an add, because a slow sync may outlast a short timeout even after `recoveryTime`.
  private static let minimumTries = 4

  /// Requests an operation, and waits until its result comes or is overdue.
  private static func request(
    _ change: ConsensusOperation.Change, on host: Int, within timeout: Duration? = nil, _ cluster: inout Cluster
  ) -> RequestResult? {
    // The operation will be the next entry of the history.
    guard cluster.violation == nil, let entryIndex = cluster.invariants.voting?.history.entries.count else {
      return nil
    }
    cluster.perform(.operate(host, change, if: nil, within: timeout))
    guard canDecide(cluster) else { return nil }
    let operationTimeout = timeout ?? cluster.hosts[host].settings.consensusTimeout
    let deadline = cluster.time + operationTimeout * 2 + .seconds(2)
    // `run(for:)` does not stop early when the result comes, so we take short steps.
    while cluster.violation == nil, cluster.time < deadline, cluster.invariants.hasPendingRequest(on: host) {
      cluster.run(for: .milliseconds(5))
    }
    return cluster.invariants.voting?.history.entries.dropFirst(entryIndex).first?.outcome
  }
}
