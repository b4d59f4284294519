// Measures a cluster of thousands in the situations whose cost grows with the member list.
//
// The hosts and the network are those of a trial, but only the rules about stamps and about load are checked (see
// `Cluster.checkOnlyStampsAndLoad`). Each node has a processor of its own, whose work takes no time.

internal import UnumCore

/// A large cluster to be measured.
package struct Fleet: Sendable {
  /// What happens to the cluster. Each situation lasts until all running nodes agree again.
  package enum Situation: String, CaseIterable, Sendable {
    /// All nodes start within a second, and know one seed.
    case start
    case write
    /// A client asks one node for the status, and half of the nodes have alarms.
    case status
    /// One process is killed.
    case kill
    /// One more node starts.
    case join
    /// Clients wait for a majority of copies, while two nodes join each second.
    case churn
    /// A tenth of the processes are killed at once.
    case tenth
    /// A partition in halves ends, as soon as each half lists the other as dead.
    case heal
  }

  /// What one situation took.
  package struct Result: Sendable {
    package var situation: Situation
    package var nodes: Int
    package var duration: Duration
    /// The datagrams that a node has sent on average, idle traffic included.
    package var datagrams: Double
    /// The datagrams to and from the busiest host, divided by the mean.
    package var busiestOverMean: Double
    /// The most datagrams per second that reached one host whose process was dead.
    package var peakToDeadHost: Int
    /// The most requests that members sent one address within a second (see `LoadRule`).
    package var peakRequests: Int
    /// How often a node has suspected a running member, on average.
    package var falseSuspicions: Double
    /// The longest wait for a majority, before the joins and during them; only for `churn`.
    package var waits: (quiet: Duration, busy: Duration)?
  }

  private let nodes: Int
  private let seed: UInt64
  private let limitsLoad: Bool
  private var conditions = NetworkConditions.lan
  private var settings = Settings()

  /// The maximum number of nodes in `heal`. Its work grows with the square of the nodes, and takes minutes at this
  /// size.
  package static let maximumPartitionedNodes = 1000
  /// The longest that a situation may last: several times as long as the news of a death takes to reach ten thousand
  /// members.
  private static let timeLimit: Duration = .seconds(120)
  /// How long members run before they are measured, so that they no longer count as new.
  private static let warmUp: Duration = .seconds(11)

  /// - Parameters:
  ///   - loss: the probability that a datagram gets lost.
  ///   - limitsLoad: whether too many requests to one address break a rule, or are only measured.
  package init(nodes: Int, loss: Double = 0, seed: UInt64 = 1, limitsLoad: Bool = true) {
    self.limitsLoad = limitsLoad
    self.nodes = nodes
    self.seed = seed
    conditions.loss = loss
    settings.reportInterval = .zero
    settings.maximumMembers = max(settings.maximumMembers, nodes + MajorityWaits.maximumJoins)
  }

  /// Plays a situation on a cluster of its own.
  /// - Parameter progress: gets the share of the nodes that agree, now and then.
  /// - Throws: the rule that was broken. Failing to agree in time also breaks a rule.
  package func play(_ situation: Situation, progress: (Double) -> Void = { _ in }) throws(ViolationError) -> Result {
    var cluster = Cluster(seed: seed, conditions: conditions)
    cluster.checkOnlyStampsAndLoad()
    if !limitsLoad { cluster.invariants.ignored = [.loadIsBounded] }
    prepare(&cluster, for: situation)
    // For `churn`, measure the waits before the joins begin, and again during the joins.
    var quietWait: Duration?
    if situation == .churn { quietWait = MajorityWaits.measureLongestWait(in: &cluster) }
    var meter = Meter(cluster)
    begin(situation, in: &cluster)
    var waits: (quiet: Duration, busy: Duration)?
    if let quietWait {
      let busyWait = MajorityWaits.measureLongestWaitDuringJoins(in: &cluster, usual: quietWait)
      waits = (quietWait, busyWait)
    }
    runUntilAgreed(&cluster, after: situation, meter: &meter, progress: progress)
    var result = meter.result(of: situation, cluster)
    result.waits = waits
    if situation == .join {
      // All members now list the newcomer, but have yet to verify it. That takes up to three times
      // `Context.spreadWindow`. Keep running, so that the figures include those requests.
      let spreadWindow = settings.turnSpacing * nodes
      cluster.run(for: spreadWindow * 3 + .seconds(3))
      let later = meter.result(of: situation, cluster)
      result.peakRequests = later.peakRequests
      result.falseSuspicions = later.falseSuspicions
    }
    try cluster.check()
    return result
  }

  /// Runs until all nodes agree: on the stamp after a write, and otherwise on the members.
  private func runUntilAgreed(
    _ cluster: inout Cluster, after situation: Situation, meter: inout Meter, progress: (Double) -> Void
  ) {
    let isWrite = situation == .write
    let sampleInterval: Duration = isWrite ? .microseconds(100) : .milliseconds(10)
    while cluster.violation == nil {
      meter.sample(cluster)
      let agreedShare = isWrite ? Fleet.share(holdingStampOf: 0, in: cluster) : cluster.shareAcquainted
      progress(agreedShare)
      guard agreedShare < 1 else { return }
      if cluster.time - meter.start > Fleet.timeLimit {
        cluster.recordViolation(.stormsEnd, on: 0, "the nodes still differ \(Fleet.timeLimit) after the \(situation)")
      }
      cluster.run(for: sampleInterval)
    }
  }

  /// Brings a cluster into the state in which the situation begins.
  private func prepare(_ cluster: inout Cluster, for situation: Situation) {
    if situation == .start {
      for seeds in ClusterConfiguration.joiningFirst(nodes) { cluster.addHost(seeds: seeds, settings: settings) }
      cluster.perform(.start(0))
      return cluster.run(for: .seconds(2))
    }
    let count = situation == .heal ? min(nodes, Fleet.maximumPartitionedNodes) : nodes
    var nodeSettings = settings
    if situation == .churn { nodeSettings.size = nodes }
    cluster.startAcquainted(count, settings: nodeSettings)
    cluster.run(for: Fleet.warmUp)
    guard situation == .heal else { return }
    let firstHalf = Array(0..<count / 2)
    let secondHalf = Array(count / 2..<count)
    cluster.perform(.impair(FaultID(1), Impairment.partition([firstHalf, secondHalf])))
    // Each node declares every node of the other half dead.
    let expectedDeaths = cluster.membershipLog.falseAlarms.deaths + 2 * firstHalf.count * secondHalf.count
    let isSplit = cluster.run(until: cluster.time + Fleet.timeLimit) {
      $0.membershipLog.falseAlarms.deaths >= expectedDeaths
    }
    if !isSplit {
      cluster.recordViolation(.deadIsDead, on: 0, "the halves still list each other \(Fleet.timeLimit) after the cut")
    }
  }

  private func begin(_ situation: Situation, in cluster: inout Cluster) {
    switch situation {
    case .start:
      // Machines do not start in the order of their addresses.
      var hosts = Array(1..<nodes)
      var generator = Generator(seed: seed, for: "starts")
      generator.shuffle(&hosts)
      for host in hosts {
        cluster.perform(.start(host))
        cluster.run(for: .seconds(1) / nodes)
      }
    case .write: cluster.perform(.set(0, 1))
    case .status: StatusCheck.run(on: &cluster, allowsUnheard: conditions.loss > 0)
    case .kill: cluster.perform(.crash(1))
    case .join:
      let newcomer = cluster.addHost(seeds: [[0]], settings: settings)
      cluster.perform(.start(newcomer))
    case .churn:
      // `MajorityWaits` starts the newcomers. They take the cluster above its stated size, which this rule relies on.
      cluster.invariants.ignored.insert(.majorityIsTrue)
    case .tenth: for host in stride(from: 1, to: nodes, by: 10) { cluster.perform(.crash(host)) }
    case .heal: cluster.perform(.end(FaultID(1)))
    }
  }

  private static func share(holdingStampOf writer: Int, in cluster: borrowing Cluster) -> Double {
    let stamp = cluster.stamp(of: writer)
    let holders = cluster.hosts.indices.count { cluster.stamp(of: $0) >= stamp }
    return Double(holders) / Double(cluster.hosts.count)
  }
}

/// Measures a cluster's traffic from the start of a situation.
private struct Meter {
  let start: Instant
  private let sentAtStart: Int
  private let suspicionsAtStart: Int
  /// The datagrams to and from each host at the start.
  private let loadsAtStart: [Int]
  /// The samples of the last second, oldest first. Each has the number of datagrams that had reached each dead host.
  private var recent: [(time: Instant, arrivals: [Int])] = []
  private var peakToDeadHost = 0

  init(_ cluster: borrowing Cluster) {
    start = cluster.time
    sentAtStart = cluster.sent.datagrams
    suspicionsAtStart = cluster.membershipLog.falseAlarms.suspicions
    loadsAtStart = cluster.hosts.map { $0.sent.datagrams + $0.arrivals }
  }

  mutating func sample(_ cluster: borrowing Cluster) {
    let deadHosts = cluster.hosts.indices.filter { cluster.hosts[$0].activity == .down }
    let arrivals = deadHosts.map { cluster.hosts[$0].arrivals }
    let now = cluster.time
    recent.removeAll { now - $0.time > .seconds(1) }
    recent.append((now, arrivals))
    for (current, oneSecondAgo) in zip(arrivals, recent[0].arrivals) {
      peakToDeadHost = max(peakToDeadHost, current - oneSecondAgo)
    }
  }

  func result(of situation: Fleet.Situation, _ cluster: borrowing Cluster) -> Fleet.Result {
    let count = Double(cluster.hosts.count)
    var loads = cluster.hosts.map { $0.sent.datagrams + $0.arrivals }
    for host in loadsAtStart.indices { loads[host] -= loadsAtStart[host] }
    let peakLoad = Double(loads.max() ?? 0)
    let totalLoad = Double(max(loads.reduce(0, +), 1))
    let sent = cluster.sent.datagrams - sentAtStart
    let suspicions = cluster.membershipLog.falseAlarms.suspicions - suspicionsAtStart
    return Fleet.Result(
      situation: situation,
      nodes: loadsAtStart.count,
      duration: cluster.time - start,
      datagrams: Double(sent) / count,
      busiestOverMean: peakLoad * count / totalLoad,
      peakToDeadHost: peakToDeadHost,
      peakRequests: cluster.invariants.load.peak,
      falseSuspicions: Double(suspicions) / count)
  }
}
