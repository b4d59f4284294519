// A final step of a consensus trial. It injects one permanent fault, and checks that every node reports who can vote,
// and that a minimal quorum can still write. Scheduled faults cannot test this, because they overlap and end within
// seconds.

internal import UnumCore

/// The rules of voters under one lasting fault.
struct QuorumCheck {
  private enum Fault {
    case failedDisk, hungDisk
    /// Each voter is cut off from all other voters.
    case isolatedVoters
    /// Two voters cannot reach each other, and each has a quorum with the rest. If too few voters run for that, we use
    /// `bareQuorum` instead.
    case brokenLink
    /// The smallest possible quorum is cut off from the remaining voters.
    case bareQuorum
  }

  /// The running voters, in groups that cannot reach each other. Other nodes reach them all.
  private var groups: [[Int]]
  /// The voters whose disks do not work.
  private var faultyDisks: [Int: VoterState] = [:]

  /// Begins a fault that the seed chooses, and checks the cluster under it.
  static func run(on cluster: inout Cluster, seed: UInt64) {
    guard cluster.violation == nil, let roles = cluster.roles else { return }
    guard ConvergedVotersCheck.canDecide(cluster) else { return checkAllNodesReportAProblem(&cluster) }
    var generator = Generator(seed: seed, for: "quorum")
    var voters = roles.voters.filter(cluster.running.contains)
    generator.shuffle(&voters)
    let quorum = Array(voters.prefix(roles.voterSet.majority))
    let followers = roles.followers.filter(cluster.running.contains)
    var check = QuorumCheck(groups: [voters])
    // A fault that is listed twice is twice as likely.
    let faults: [Fault] = [
      .failedDisk, .hungDisk, .isolatedVoters, .isolatedVoters, .brokenLink, .bareQuorum, .bareQuorum, .bareQuorum,
    ]
    let hasSpareVoter = voters.count > quorum.count
    switch faults[generator.below(faults.count)] {
    case .failedDisk: check.faultyDisks = [voters[0]: .diskFailed]
    case .hungDisk: check.faultyDisks = [voters[0]: .diskHung]
    case .isolatedVoters: check.groups = voters.map { [$0] }
    case .brokenLink where hasSpareVoter:
      QuorumCheck(groups: [[voters[0]], [voters[1]]]).injectFault(into: &cluster)
      cluster.run(for: .seconds(generator.below(6)))
      return ConvergedVotersCheck.checkAdds(on: voters + followers, &cluster)
    case .bareQuorum, .brokenLink: check.groups = [quorum, Array(voters.dropFirst(quorum.count))]
    }
    check.injectFault(into: &cluster)
    awaitStatus(&cluster, check.isExpected)
    let working = check.groups[0].filter { check.faultyDisks[$0] == nil }
    guard cluster.violation == nil, ConvergedVotersCheck.canDecide(cluster, among: working) else { return }
    if generator.chance(0.5), working == quorum { startOnceWithoutDisk(working[0], &cluster) }
    ConvergedVotersCheck.checkAdds(on: working + followers, &cluster)
    if generator.chance(0.1) { checkSlowDisks(working, &cluster) }
  }

  private func injectFault(into cluster: inout Cluster) {
    // No scheduled fault has this ID.
    let faultID = FaultID(kind: FaultKind.allCases.count, episode: 0)
    cluster.perform(.impair(faultID, Impairment.partition(groups)))
    for (host, state) in faultyDisks {
      let fault: Action = state == .diskHung ? .slowDisk(host, .seconds(3600)) : .breakDisk(host)
      cluster.perform(fault)
      // A write makes the voter use its disk, and so notice the fault.
      cluster.perform(.operate(host, .add(1), if: nil))
      // A sync counts as hung after eight seconds.
      let secondsToNotice = state == .diskHung ? 8 : 1
      cluster.run(for: .seconds(secondsToNotice))
    }
  }

  /// Restarts a voter with its disk unmounted, and then again with the disk. The voter must not lose its seat in
  /// between, because the quorum needs it.
  private static func startOnceWithoutDisk(_ voter: Int, _ cluster: inout Cluster) {
    for isMounted in [false, true] {
      cluster.perform(.crash(voter))
      cluster.perform(.mount(voter, isMounted))
      cluster.perform(.start(voter))
      cluster.run(for: .seconds(1))
    }
  }

  /// Makes each sync take three seconds, and checks that writes with a long timeout still succeed.
  private static func checkSlowDisks(_ voters: [Int], _ cluster: inout Cluster) {
    for voter in voters {
      cluster.perform(.slowDisk(voter, .seconds(3)))
      // Give all voters an operation at the same time, so that their ballots can preempt each other.
      cluster.perform(.operate(voter, .add(1), if: nil, within: Settings.maximumConsensusTimeout))
    }
    ConvergedVotersCheck.checkAdds(on: voters, timeout: Settings.maximumConsensusTimeout, &cluster)
  }

  private static func checkAllNodesReportAProblem(_ cluster: inout Cluster) {
    awaitStatus(&cluster) { _, status, _ in status.problem != nil }
  }

  /// Waits until each node reports the expected status.
  private static func awaitStatus(
    _ cluster: inout Cluster, _ isExpected: (_ host: Int, ConsensusStatus, [Member]) -> Bool
  ) {
    let deadline = cluster.time + .seconds(10)
    for host in cluster.running {
      while cluster.violation == nil {
        let view = cluster.status(of: host)
        guard let status = view.consensus else { break }
        if isExpected(host, status, view.members) { break }
        if cluster.time >= deadline {
          return cluster.recordViolation(.votersAreShownTruly, on: host, "shows \(status.description)")
        }
        cluster.run(for: .milliseconds(250))
      }
    }
  }

  /// Whether a node's status matches the fault. A follower shares the view of the largest group, `groups[0]`.
  private func isExpected(at host: Int, _ status: ConsensusStatus, _ members: [Member]) -> Bool {
    let group = groups.first { $0.contains(host) } ?? groups[0]
    let workingCount = group.count { faultyDisks[$0] == nil }
    let hasQuorum = 2 * workingCount > status.voters.count
    let expectedProblem: ConsensusProblem? = hasQuorum ? nil : .noQuorum
    guard status.problem == expectedProblem else { return false }
    if let proposer = status.proposer {
      guard hasQuorum, group.map(Host.name).contains(proposer) else { return false }
    }
    return areVoterStatesExpected(at: host, in: group, hasQuorum: hasQuorum, status, members)
  }

  /// Whether a node shows the right state for each voter. `group` holds the voters whose view the node shares.
  private func areVoterStatesExpected(
    at host: Int, in group: [Int], hasQuorum: Bool, _ status: ConsensusStatus, _ members: [Member]
  ) -> Bool {
    let isFollower = !groups.joined().contains(host)
    let isSplit = groups.count { !$0.isEmpty } > 1
    let activeNames = members.filter(\.status.isActive).map(\.name)
    let activeVoters = status.voters.filter { activeNames.contains($0.name) }
    let areMostVotersAway = 2 * activeVoters.count < status.voters.count
    return status.voters.allSatisfy { shown in
      guard let voter = groups.joined().first(where: { Host.name($0) == shown.name }) else {
        // A voter that is in no group is not running.
        return shown.state == .away
      }
      let isInQuorum = hasQuorum && group.contains(voter)
      if !isSplit || isInQuorum {
        let expectedState = faultyDisks[voter] ?? .voting
        return shown.state == expectedState
      }
      if isFollower {
        // Without a quorum, a follower may show any state.
        guard hasQuorum else { return true }
        return shown.state != .voting
      }
      // Voters that cannot reach each other may declare each other dead. A dead voter is shown as away.
      guard activeVoters.contains(shown) else { return shown.state == .away }
      // A voter counts as cut off only if a majority is active and it cannot reach that majority. So if most voters are
      // away, the host shows its own group as voting.
      if group.contains(voter), areMostVotersAway { return shown.state == .voting }
      return shown.state == .cutOff
    }
  }
}

extension ConsensusStatus {
  fileprivate var description: String {
    let states = voters.map { "\($0.name) \($0.state)" }.joined(separator: ", ")
    let proposerName = proposer ?? "none"
    let problemName = if let problem { "\(problem)" } else { "none" }
    return "\(states); proposer \(proposerName); problem \(problemName)"
  }
}
