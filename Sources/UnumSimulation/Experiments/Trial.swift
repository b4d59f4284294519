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
  /// Whether clients write only 0 and 1, as for a switch.
  package var writesSwitch = false
  /// The hosts that have a disk.
  package var disks: [Int] = []
  /// The voters and followers; nil without voters.
  package var roles: ConsensusRoles?
  /// How long the cluster has to come up before the first fault.
  package var grace = Duration.seconds(3)
  /// The keys that the hosts encrypt with, until they rotate.
  package var keys: KeyRing<SimulatedKey>?
  /// The number of hosts, counted from host 0, that have no seeds. They wait for other hosts to contact them.
  package var seedless = 0
  /// Whether every host's only seed is one name that resolves to all hosts, as in Kubernetes.
  package var sharesName = false
  /// The hosts whose clocks no fault touches.
  package var rightClocks: [Int] = []
  /// Whether each clock is wrong by up to 300 days from the start. This also sets `settings.released` to 0, because
  /// nodes would otherwise take every slow clock for an unset one. So no clock may really be unset.
  package var hasWrongClocks = false {
    didSet {
      guard hasWrongClocks else { return }
      settings.released = 0
      kinds.removeAll { $0 == .unsetClock }
    }
  }
  /// Whether the last host introduces the others to each other. The other hosts are its seeds, and have no seeds
  /// themselves. The introducer leaves for good before the first fault, so only address books hold the cluster
  /// together. A restarted process would know nobody, so we leave out kinds of fault that end processes. The
  /// cluster has a name, because nothing else tells a host that returns empty from another cluster's first node.
  package var hasIntroducer = false {
    didSet { if hasIntroducer { kinds.removeAll(where: \.endsProcesses) } }
  }

  package init(seed: UInt64, hosts: Int = 5, kinds: [FaultKind] = FaultKind.common, faults: Duration = .seconds(60)) {
    self.seed = seed
    self.hosts = hosts
    self.kinds = kinds
    self.faults = faults
  }

  /// The same trial without timed writes, forced writes, writes of single bits, or full batches.
  package var untimed: Trial {
    var trial = self
    trial.kinds.removeAll { $0 == .timedWrites || $0 == .fullBatches || $0 == .forcedWrites }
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
    /// How often each kind of fault occurred.
    package var faults: [(kind: FaultKind, episodes: Int)]
    package var tally: VotingTally
    /// How many writes `OrderRule` compared with an earlier one, and how often that was one that their node lacked.
    package var orderedWrites: (all: Int, uninformed: Int)
    /// How many waits were confirmed, and how many failed as overwritten.
    package var waits: (confirmed: Int, overwritten: Int)
    package var remedies: Remedies
  }

  /// Runs the trial, perhaps with a planted bug, and without the `ignored` rules.
  package func run(
    tracing: Trace.Options? = nil, mutation: Mutation? = nil, ignoring ignored: Set<ViolationError.Rule> = []
  ) -> Summary {
    var cluster = Cluster(configuration, tracing: tracing, mutation: mutation, ignoring: ignored)
    if kinds.contains(where: \.needsGuests) { cluster.addGuests() }
    cluster.remedies = Remedies()
    let start = cluster.time + grace
    if hasIntroducer { cluster.schedule(.leave(hosts - 1), at: start - .seconds(1)) }
    let schedule = schedule(from: start)
    for (time, action) in schedule.planned { cluster.schedule(action, at: time) }
    cluster.run(until: schedule.end + .microseconds(1))
    // The faults are not over until the last hanging sync has returned.
    cluster.run(until: cluster.lastSync)
    let settling = settle(&cluster, lastStart: schedule.lastStart)
    // Ask this before the checks: they make a node leave, and that node may be the only voter.
    let hasMajority = ConvergedVotersCheck.canDecide(cluster)
    ConvergedVotersCheck.checkTimersEnd(on: cluster.running, &cluster)
    QuiescenceCheck.run(on: &cluster)
    QuorumCheck.run(on: &cluster, seed: seed)
    let violation = cluster.violation ?? cluster.invariants.checkHistory(at: cluster.time)
    return Summary(
      violation: violation, settling: settling,
      trace: cluster.trace, membershipLog: cluster.membershipLog,
      time: cluster.time, faults: schedule.counts, tally: VotingTally(of: cluster, hasMajority: hasMajority),
      orderedWrites: cluster.invariants.order.compared, waits: (cluster.confirmedWaits, cluster.overwrittenWaits),
      remedies: cluster.remedies ?? Remedies())
  }

  /// The trial's faults, and the repairs after them.
  func schedule(from start: Instant) -> Schedule {
    var schedule = Schedule(
      seed: seed, hosts: permanentHosts, kinds: kinds, start: start, duration: faults, drawsRates: drawsRates,
      writesSwitch: writesSwitch, roles: roles, isWantedInTheEnd: isWantedInTheEnd)
    schedule.keepClocksRight(on: rightClocks)
    if settings.size == nil, roles == nil { schedule.replaceMajority(withCount: hosts / 2 + 1) }
    return schedule
  }

  /// Waits until the cluster has converged and the faults' late effects are over. Returns the time to converge.
  func settle(_ cluster: inout Cluster, lastStart: Instant) -> Duration? {
    // We must also wait for delayed datagrams. One may bring the greatest stamp, even if every holder of that stamp
    // has gone.
    let arrivalsEnd = cluster.lastArrival + .seconds(1)
    let bound = settings.settlingTime(hosts: hosts)
    let settling = cluster.settle(within: bound)
    cluster.run(until: max(cluster.faultEffectsEnd, arrivalsEnd, lastStart))
    // Settle again, because the first agreement may not have lasted: a delayed datagram may have arrived since, or a
    // process that had left may have restarted.
    cluster.settle(within: bound)
    if settings.tombstoneLifetime < Trial.shortTombstoneLifetime {
      TombstoneCheck.run(on: &cluster, returning: 0..<permanentHosts, within: bound, seed: seed)
    }
    return settling
  }
}

extension Trial {
  private var configuration: ClusterConfiguration {
    var configuration = ClusterConfiguration(seed: seed, seeds: (0..<hosts).map { seeds(of: $0) })
    configuration.settings = settings
    if hasIntroducer { configuration.settings.cluster = "introduced" }
    configuration.domain = ".trial\(seed)"
    configuration.disks = disks
    configuration.roles = roles
    configuration.roles?.usesImage = kinds.contains(.clonedDisk)
    configuration.keys = keys
    configuration.clockOffsets = clockOffsets
    return configuration
  }

  private var clockOffsets: [Duration] {
    guard hasWrongClocks else { return [] }
    var generator = Generator(seed: seed, for: "clocks")
    let possibleDays = -300...300
    return (0..<hosts).map { _ in
      let days = possibleDays.lowerBound + generator.below(possibleDays.count)
      return .seconds(days * 86_400)
    }
  }

  /// The tombstone lifetime below which a trial runs `TombstoneCheck`.
  private static let shortTombstoneLifetime: Duration = .seconds(60)

  /// How many of the first hosts serve as seeds.
  private static let seedCount = 3

  /// A host's seeds, as operators usually write them: the first three hosts name each other, and the others name one of
  /// those. The first `seedless` hosts have no seeds. Each seed is the list of the hosts that its name resolves to.
  private func seeds(of host: Int) -> [[Int]] {
    if hasIntroducer {
      let isIntroducer = host >= permanentHosts
      guard isIntroducer else { return [] }
      return (0..<permanentHosts).map { [$0] }
    }
    if host < seedless { return [] }
    if sharesName { return [Array(0..<hosts)] }
    guard host < Trial.seedCount else { return [[host % Trial.seedCount]] }
    let seedHosts = 0..<min(Trial.seedCount, hosts)
    return seedHosts.map { [$0] }
  }

  /// The number of hosts that faults happen to.
  private var permanentHosts: Int { hasIntroducer ? hosts - 1 : hosts }

  /// Whether a host must run after the faults, so that the cluster can converge.
  private func isWantedInTheEnd(_ host: Int) -> Bool {
    if host == 0 { return true }
    // Some seed hosts must run too. Otherwise restarted nodes could form two clusters that no seed connects.
    // Host 3 has only host 0 as its seed, host 4 only host 1, and so on (see `seeds(of:)`).
    let isOnlySeedOfAnother = host < Trial.seedCount && host + Trial.seedCount < hosts
    let connectsSeedlessHosts = host == Trial.seedCount - 1 && seedless > 1
    if isOnlySeedOfAnother || connectsSeedlessHosts { return true }
    // In a cluster with a size, nodes that have all restarted wait for a majority.
    guard let size = settings.size else { return false }
    let majority = size / 2 + 1
    return host < majority
  }
}

extension Settings {
  /// How long a cluster may take to converge after the faults. It is the sum of all delays: the longest pause between
  /// pulls or refutations, twenty attempts at outdated entries of the address book, and two rounds of probes at the
  /// worst local health. The median is below a second, but a smaller bound would report rare bad luck as a bug.
  fileprivate func settlingTime(hosts: Int) -> Duration {
    // Members that count as long gone are contacted only a tenth as often.
    let mayHaveLongGoneMembers = longGoneAfter < .seconds(60)
    let contactIntervals = mayHaveLongGoneMembers ? 200 : 20
    let slowestProbeRound = period * (1 + maximumLocalHealth) * hosts
    return pullBackoff + contactInterval * contactIntervals + slowestProbeRound * 2
  }
}
