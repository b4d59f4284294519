// One run: a cluster comes up, goes through a schedule of faults, and must converge after them.

package import UnumCore

/// The parameters of a trial. The same trial has the same outcome, to the last bit of its hash.
package struct Trial: Sendable {
  package var seed: UInt64
  package var hosts: Int
  package var kinds: [FaultKind]
  /// How long the faults last.
  package var faults: Duration
  package var settings = Settings()
  /// Whether the seed also decides how often each kind of fault comes (see `Schedule`).
  package var drawsRates = false
  /// The hosts that have a disk.
  package var disks: [Int] = []
  /// The voters and followers; nil without voters.
  package var roles: ConsensusRoles?
  /// How long the cluster has to come up before the first fault.
  package var grace = Duration.seconds(3)
  /// The keys that the hosts encrypt with, until they rotate.
  package var keys: KeyRing<SimulatedKey>?
  /// How many of the first hosts have no seeds; the seeds of the others name them.
  package var seedless = 0
  /// Whether every host's only seed is one name that resolves to all hosts, as in Kubernetes.
  package var sharesName = false
  /// Whether each clock is wrong by up to 300 days. Even with the day or two that faults add, that is less than the
  /// year that nodes tolerate. `released` is 0, or it would correct clocks that are behind.
  package var hasWrongClocks = false {
    didSet { if hasWrongClocks { settings.released = 0 } }
  }
  /// Whether only the last host has seeds, namely all the others. It introduces them and leaves for good before the
  /// first fault, so nothing but their address books holds them together. A restarted process would know nobody, so we
  /// leave out kinds of fault that end processes.
  package var isIntroduced = false {
    didSet { if isIntroduced { kinds.removeAll(where: \.endsProcesses) } }
  }

  package init(seed: UInt64, hosts: Int = 5, kinds: [FaultKind] = FaultKind.common, faults: Duration = .seconds(60)) {
    self.seed = seed
    self.hosts = hosts
    self.kinds = kinds
    self.faults = faults
  }

  /// The same trial without timed and forced writes, single bits, and full batches.
  package var untimed: Trial {
    var trial = self
    trial.kinds.removeAll { [.timedWrites, .forcedWrites, .fullBatches].contains($0) }
    return trial
  }

  package struct Summary: Sendable {
    /// The rule that was broken; nil when all held.
    package var violation: ViolationError?
    /// How long the cluster took to converge after the faults.
    package var settling: Duration?
    package var trace: Trace
    package var membershipLog: MembershipLog
    /// The simulated time.
    package var time: Instant
    /// How often each kind of fault set in.
    package var faults: [(kind: FaultKind, episodes: Int)]
    package var tally: VotingTally
  }

  /// Runs the trial, perhaps with a planted bug, and without the `ignored` rules.
  package func run(
    tracing: Trace.Options? = nil, mutation: Mutation? = nil, ignoring ignored: Set<ViolationError.Rule> = []
  ) -> Summary {
    var cluster = Cluster(configuration, tracing: tracing, mutation: mutation, ignoring: ignored)
    let start = cluster.time + grace
    if isIntroduced { cluster.schedule(.leave(hosts - 1), at: start - .seconds(1)) }
    let schedule = schedule(from: start)
    for (time, action) in schedule.planned { cluster.schedule(action, at: time) }
    cluster.run(until: schedule.end + .microseconds(1))
    // A sync that hangs is a fault until it ends.
    cluster.run(until: cluster.lastSync)
    let settling = settle(&cluster, lastStart: schedule.lastStart)
    // The checks let a node leave, which may be the only voter.
    let hasMajority = ConvergedVotersCheck.canDecide(cluster)
    ConvergedVotersCheck.checkEnd(on: cluster.running, &cluster)
    QuiescenceCheck.run(on: &cluster)
    QuorumCheck.run(on: &cluster, seed: seed)
    TraceReplayCheck.run(on: &cluster)
    return Summary(
      violation: cluster.violation ?? cluster.invariants.checkHistory(at: cluster.time), settling: settling,
      trace: cluster.trace, membershipLog: cluster.membershipLog,
      time: cluster.time, faults: schedule.counts, tally: VotingTally(of: cluster, hasMajority: hasMajority))
  }

  /// The trial's faults, and the repairs after them.
  func schedule(from start: Instant) -> Schedule {
    Schedule(
      seed: seed, hosts: staying, kinds: kinds, start: start, duration: faults, drawsRates: drawsRates,
      roles: roles, isWantedInTheEnd: isWantedInTheEnd)
  }

  /// Waits until the cluster has converged and the faults' late effects are over. Returns the time to converge.
  func settle(_ cluster: inout Cluster, lastStart: Instant) -> Duration? {
    // A datagram that the network held up is a fault until it arrives: it may bring the greatest stamp, even if every
    // holder of that stamp has gone.
    let stragglers = cluster.lastArrival + .seconds(1)
    let bound = settings.settlingTime(hosts: hosts)
    let settling = cluster.settle(within: bound)
    cluster.run(until: max(cluster.faultEffectsEnd, stragglers, lastStart))
    // All may have agreed for a moment while the last news of the faults was still on its way to them, or before a
    // process that had just left started again.
    cluster.settle(within: bound)
    if settings.tombstoneLifetime < Trial.shortTombstoneLifetime {
      TombstoneCheck.run(on: &cluster, returning: 0..<staying, within: bound, seed: seed)
    }
    return settling
  }
}

extension Trial {
  private var configuration: ClusterConfiguration {
    var configuration = ClusterConfiguration(seed: seed, seeds: (0..<hosts).map { seeds(of: $0) })
    configuration.settings = settings
    configuration.disks = disks
    configuration.roles = roles
    configuration.roles?.usesImage = kinds.contains(.clonedDisk)
    configuration.keys = keys
    configuration.clockOffsets = clockOffsets
    configuration.isRecorded = true
    return configuration
  }

  private var clockOffsets: [Duration] {
    guard hasWrongClocks else { return [] }
    var generator = Generator(seed: seed, for: "clocks")
    return (0..<hosts).map { _ in .seconds((generator.below(601) - 300) * 86_400) }
  }

  /// The tombstone lifetime below which a trial runs `TombstoneCheck`.
  private static let shortTombstoneLifetime: Duration = .seconds(60)

  /// A host's seeds, as operators usually write them: the first three hosts name each other, and the others name one of
  /// those. Some operators start the first nodes without any.
  private func seeds(of host: Int) -> [[Int]] {
    if isIntroduced { return host < staying ? [] : (0..<staying).map { [$0] } }
    if host < seedless { return [] }
    if sharesName { return [Array(0..<hosts)] }
    return host < 3 ? (0..<min(3, hosts)).map { [$0] } : [[host % 3]]
  }

  /// The number of hosts that faults happen to.
  private var staying: Int { isIntroduced ? hosts - 1 : hosts }

  /// Whether a host must run after the faults: the only seed of another host, or, if several hosts have no seeds, the
  /// one that names them all. Without it there might be two clusters that nobody's seeds join, and whose nodes all
  /// started after they last met. And in a cluster with a size, nodes that all restarted wait for a majority.
  private func isWantedInTheEnd(_ host: Int) -> Bool {
    host == 0 || (host < 3 && host + 3 < hosts) || (host == 2 && seedless > 1) || 2 * host <= settings.size ?? 0
  }
}

extension Settings {
  /// How long a cluster may take to converge after the faults. It is the sum of all delays: the longest pause between
  /// pulls or refutations, twenty entries of the address book in the wrong order, and two rounds of probes at the worst
  /// local health. The median is below a second, but a smaller bound would report rare bad luck as a bug.
  fileprivate func settlingTime(hosts: Int) -> Duration {
    pullBackoff + contactInterval * (longGoneAfter < .seconds(60) ? 200 : 20) + period * (1 + maximumLocalHealth) * 2
      * hosts
  }
}
