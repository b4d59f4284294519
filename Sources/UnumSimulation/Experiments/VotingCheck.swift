// After the faults, voters must serve again, unless too many of their disks are gone. Then the history is judged.

internal import UnumCore

/// What the clients and voters of some trials went through. It shows whether the trials were worth running.
package struct VotingTally: Equatable, Sendable {
  /// Operations, by their outcome. A failed condition and an overflow are refusals; no answer counts as unknown.
  package private(set) var done = 0
  package private(set) var refused = 0
  package private(set) var notApplied = 0
  package private(set) var unknown = 0
  /// How often the proposer changed, and how often a seat was vacated or filled.
  package private(set) var takeovers = 0
  package private(set) var reseatings = 0
  /// Clusters that had too few seated disks after the faults.
  package private(set) var lost = 0

  init() {}

  init(of cluster: borrowing Cluster, hasMajority: Bool) {
    guard let voting = cluster.invariants.voting else { return }
    (takeovers, reseatings) = (voting.ledger.takeovers, voting.ledger.reseatings)
    lost = hasMajority ? 0 : 1
    // The others stand for commits.
    for entry in voting.history.entries where entry.start > 0 {
      switch entry.outcome {
      case .done: done += 1
      case .conditionFailed, .overflow: refused += 1
      case .notApplied: notApplied += 1
      case .unknown, nil: unknown += 1
      }
    }
  }

  mutating func add(_ other: VotingTally) {
    done += other.done
    refused += other.refused
    notApplied += other.notApplied
    unknown += other.unknown
    takeovers += other.takeovers
    reseatings += other.reseatings
    lost += other.lost
  }
}

/// The rules of voters in a cluster that has come together.
enum VotingCheck {
  /// Whether the running voters have enough seated disks.
  static func canDecide(_ cluster: borrowing Cluster) -> Bool {
    guard let voters = cluster.roles?.voters else { return false }
    let disks = cluster.running.compactMap { cluster.votingDisk(of: $0) }
    return cluster.invariants.voting?.ledger.canDecide(with: disks, seats: voters.count) ?? false
  }

  /// Adds on every node, and checks that all show the result.
  static func run(on cluster: inout Cluster) {
    let end = cluster.time + recovery
    for host in cluster.running {
      var (outcome, tries) = (add(on: host, &cluster), 1)
      while cluster.violation == nil, canDecide(cluster) {
        if case .done = outcome { break }
        if cluster.time >= end, tries >= leastTries {
          let why = outcome?.inWords ?? "no answer"
          return cluster.breaks(.agreementResumes, host, "an add on a quiet network fails: \(why)")
        }
        cluster.run(for: .milliseconds(100))
        (outcome, tries) = (add(on: host, &cluster), tries + 1)
      }
    }
    guard canDecide(cluster) else { return }
    cluster.run(for: .milliseconds(400))
    guard let decided = cluster.invariants.voting?.ledger.stamp else { return }
    for host in cluster.running where cluster.stamp(of: host) != decided {
      cluster.breaks(.agreementResumes, host, "shows \(cluster.stamp(of: host)), and the disks have decided \(decided)")
    }
  }

  /// Time to find out that a duplicate name is gone, and for a takeover and a new seat at the longest patience.
  private static let recovery: Duration = .seconds(5)
  /// Even then, a slow sync may outlast a short timeout.
  private static let leastTries = 4

  /// Waits for the answer, or until it is overdue.
  private static func add(on host: Int, _ cluster: inout Cluster) -> AgreedOutcome? {
    guard cluster.violation == nil, let entry = cluster.invariants.voting?.history.entries.count else { return nil }
    cluster.perform(.operate(host, .add(1), if: nil))
    guard canDecide(cluster) else { return nil }
    let end = cluster.time + cluster.hosts[host].settings.agreementTimeout * 2 + .seconds(2)
    // `run` moves the time to its end, so we take short steps.
    while cluster.violation == nil, cluster.time < end, cluster.invariants.owesAnswer(host) {
      cluster.run(for: .milliseconds(5))
    }
    return cluster.invariants.voting?.history.entries.dropFirst(entry).first?.outcome
  }
}
