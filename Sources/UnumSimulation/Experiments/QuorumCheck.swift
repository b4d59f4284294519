// Ends a trial with voters with one lasting fault: every node must report who can vote, and a bare quorum must write.
// The faults of a schedule overlap and end within seconds, so they allow no such check.

internal import UnumCore

/// The rules of voters under one lasting fault.
struct QuorumCheck {
  /// The running voters, in groups that cannot reach each other. Other nodes reach them all.
  private var groups: [[Int]]
  /// The voters whose disks do not work.
  private var disks: [Int: VoterState] = [:]

  /// Begins a fault that the seed chooses, and checks the cluster under it.
  static func run(on cluster: inout Cluster, seed: UInt64) {
    guard cluster.violation == nil, let roles = cluster.roles else { return }
    guard ConvergedVotersCheck.canDecide(cluster) else { return checkProblemIsShown(&cluster) }
    var generator = Generator(seed: seed, for: "quorum")
    var voters = roles.voters.filter(cluster.running.contains)
    generator.shuffle(&voters)
    let quorum = Array(voters.prefix(roles.voterSet.majority))
    let followers = roles.followers.filter(cluster.running.contains)
    var check = QuorumCheck(groups: [voters])
    switch generator.below(8) {
    case 0: check.disks = [voters[0]: .diskFailed]
    case 1: check.disks = [voters[0]: .diskHung]
    case 2, 3: check.groups = voters.map { [$0] }
    case 4 where voters.count > quorum.count:
      // Two voters cannot reach each other, and each has a quorum with the rest.
      QuorumCheck(groups: [[voters[0]], [voters[1]]]).begin(&cluster)
      cluster.run(for: .seconds(generator.below(6)))
      return ConvergedVotersCheck.checkAdds(on: voters + followers, &cluster)
    default: check.groups = [quorum, Array(voters.dropFirst(quorum.count))]
    }
    check.begin(&cluster)
    demand(&cluster, check.isTrue)
    let working = check.groups[0].filter { check.disks[$0] == nil }
    guard cluster.violation == nil, ConvergedVotersCheck.canDecide(cluster, among: working) else { return }
    if generator.chance(0.5), working == quorum { startOnceWithoutDisk(working[0], &cluster) }
    ConvergedVotersCheck.checkAdds(on: working + followers, &cluster)
    if generator.chance(0.1) { checkSlowDisks(working, &cluster) }
  }

  private func begin(_ cluster: inout Cluster) {
    cluster.perform(.impair(FaultID(kind: FaultKind.allCases.count, episode: 0), Impairment.partition(groups)))
    for (host, state) in disks {
      cluster.perform(state == .diskHung ? .slowDisk(host, .seconds(3600)) : .breakDisk(host))
      cluster.perform(.operate(host, .add(1), if: nil))
      // A sync counts as hung after eight seconds.
      cluster.run(for: .seconds(state == .diskHung ? 8 : 1))
    }
  }

  /// Restarts a voter once on an empty disk. The quorum needs this voter's seat, so the voter must keep it.
  private static func startOnceWithoutDisk(_ voter: Int, _ cluster: inout Cluster) {
    for isMounted in [false, true] {
      for action in [.crash(voter), .mount(voter, isMounted), .start(voter)] as [Action] { cluster.perform(action) }
      cluster.run(for: .seconds(1))
    }
  }

  /// Checks that a client that waits long enough is served when syncs take three seconds.
  private static func checkSlowDisks(_ voters: [Int], _ cluster: inout Cluster) {
    for voter in voters {
      cluster.perform(.slowDisk(voter, .seconds(3)))
      // Only voters that wait at the same time can preempt each other's ballots.
      cluster.perform(.operate(voter, .add(1), if: nil, within: Settings.longestConsensusTimeout))
    }
    ConvergedVotersCheck.checkAdds(on: voters, timeout: Settings.longestConsensusTimeout, &cluster)
  }

  private static func checkProblemIsShown(_ cluster: inout Cluster) {
    demand(&cluster) { _, status, _ in status.problem != nil }
  }

  /// Waits until each node reports the expected status.
  private static func demand(_ cluster: inout Cluster, _ isTrue: (_ host: Int, ConsensusStatus, [Member]) -> Bool) {
    let end = cluster.time + .seconds(10)
    for host in cluster.running {
      while cluster.violation == nil {
        let view = cluster.status(of: host)
        guard let status = view.consensus, !isTrue(host, status, view.members) else { break }
        if cluster.time >= end { return cluster.breaks(.votersAreShownTruly, host, "shows \(status.inWords)") }
        cluster.run(for: .milliseconds(250))
      }
    }
  }

  /// Whether a node's status matches the fault. A follower sees what the first group sees, which is the best.
  private func isTrue(at host: Int, _ status: ConsensusStatus, _ members: [Member]) -> Bool {
    let group = groups.first { $0.contains(host) } ?? groups[0]
    let hasQuorum = 2 * group.count { disks[$0] == nil } > status.voters.count
    guard status.problem == (hasQuorum ? nil : .noMajority) else { return false }
    if let proposer = status.proposer, !hasQuorum || !group.map(Host.name).contains(proposer) { return false }
    let isSplit = groups.count { !$0.isEmpty } > 1
    let listed = status.voters.filter { voter in members.contains { $0.name == voter.name && $0.status.isActive } }
    return status.voters.allSatisfy { shown in
      guard let voter = groups.joined().first(where: { Host.name($0) == shown.name }) else {
        return shown.state == .away
      }
      if !isSplit || hasQuorum && group.contains(voter) { return shown.state == disks[voter] ?? .voting }
      // Voters that cannot reach each other may find each other dead, and then it is the others who are missing.
      guard groups.joined().contains(host) else { return shown.state != .voting || !hasQuorum }
      guard listed.contains(shown) else { return shown.state == .away }
      return shown.state == (group.contains(voter) && 2 * listed.count < status.voters.count ? .voting : .cutOff)
    }
  }
}

extension ConsensusStatus {
  fileprivate var inWords: String {
    let states = voters.map { "\($0.name) \($0.state)" }.joined(separator: ", ")
    return "\(states); proposer \(proposer ?? "none"); problem \(problem.map { "\($0)" } ?? "none")"
  }
}
