// A simulated cluster: real nodes in virtual time over a network with faults.
//
// It is a discrete-event simulation: one loop takes the next queued event or node deadline, and advances the time to
// it. Nothing waits, so a quiet hour of five nodes takes a second. All randomness comes from one seed, so the same seed
// repeats a run to the last byte. Each source of randomness, such as loss or disks, has its own generator. Real threads
// would allow no replay.

package import UnumCore

/// Hosts, the network between them, and the pending events.
package struct Cluster {
  /// The simulation's own time, which we call true time. Nodes see only their hosts' clocks (see `HostClock`).
  package private(set) var time = Instant(microseconds: 1)
  package internal(set) var hosts: [Host] = []
  /// The first rule that was broken; the run stops there.
  package internal(set) var violation: ViolationError?
  package internal(set) var trace: Trace
  package internal(set) var membershipLog = MembershipLog()
  /// A bug that a test has planted, to see whether a rule finds it.
  package var mutation: Mutation?
  /// When each stamp reached each host; nil unless it is being measured.
  var publications: [StampAdoption]?
  /// The result of the last wait for copies.
  package internal(set) var lastReceipt: Receipt?
  /// How many waits for copies have succeeded, and how many have failed as overwritten.
  package internal(set) var confirmedWaits = 0
  var overwrittenWaits = 0
  /// The number of the last status poll that each host has finished.
  var statusRounds: [Int: UInt64] = [:]
  var invariants = Invariants()
  /// The voters and followers; nil without voters.
  var roles: ConsensusRoles?
  /// The armed power cut, which a later vote will trigger.
  var powerCut: PowerCut?
  /// What the operator has had to do; nil if `settle` leaves the cluster to itself (see `Cluster+Operator.swift`).
  var remedies: Remedies?

  /// The node of each host. A host that is down keeps the node of its last process.
  var nodes: [Node] = []
  var network: Network
  var mappings = PortMappings()
  var connections = Connections()
  var nameServer: NameServer
  /// See `ClusterConfiguration.domain`.
  var domain = ""
  var adversary: Adversary
  var floods = ActiveFloods()
  var queue = EventQueue()
  var wakeUps = WakeUpQueue()
  var runQueues: [FaultID: RunQueue] = [:]
  /// The host in each address slot (see `Host.slot`); nil if the host has moved to another address.
  var owners: [Int?] = []
  /// A buffer that `transmit` reuses, to avoid an allocation for each datagram.
  var arrivals: [Network.Arrival] = []
  /// When the last of the datagrams and notifies sent so far will arrive.
  package internal(set) var lastArrival = Instant(microseconds: 0)
  /// When all disk syncs that have begun so far will have ended.
  var lastSync = Instant(microseconds: 0)
  var seedGenerator: Generator
  var latenessGenerator: Generator
  var httpGenerator: Generator
  var diskGenerator: Generator
  private var requestCount: UInt64 = 0

  package init(seed: UInt64, conditions: NetworkConditions = .lan, tracing: Trace.Options? = nil) {
    trace = Trace(tracing: tracing)
    network = Network(seed: seed, conditions: conditions)
    nameServer = NameServer(seed: seed)
    adversary = Adversary(seed: seed)
    seedGenerator = Generator(seed: seed, for: "nodes")
    latenessGenerator = Generator(seed: seed, for: "lateness")
    httpGenerator = Generator(seed: seed, for: "http")
    diskGenerator = Generator(seed: seed, for: "disks")
  }

  // MARK: Time

  /// Runs until this time, or until the condition holds after a step. Returns whether the condition held.
  @discardableResult
  package mutating func run(until end: Instant, or condition: (borrowing Cluster) -> Bool = { _ in false }) -> Bool {
    while violation == nil {
      if condition(self) { return true }
      let nextWakeUp = wakeUps.first
      let wakeTime = nextWakeUp?.time ?? .distantFuture
      guard min(queue.nextTime, wakeTime) <= end else { break }
      // At any one instant, arrivals come first: an event loop reads its sockets before it looks at timers.
      if queue.nextTime <= wakeTime {
        time = max(time, queue.nextTime)
        if let event = queue.take() { dispatch(event) }
      } else if let nextWakeUp {
        time = max(time, wakeTime)
        wakeUp(nextWakeUp.host)
      }
    }
    time = max(time, end)
    return condition(self)
  }

  package mutating func run(for duration: Duration) { run(until: time + duration) }

  private mutating func wakeUp(_ host: Int) {
    if hosts[host].sharedProcessor == nil {
      handle(.timePassed, on: host)
      return
    }
    // The host shares a processor. Cancel the wake-up: its timers will run when it gets a core.
    wakeUps.set(host, to: .distantFuture)
    hosts[host].scheduledDeadline = .distantFuture
    waitForCore(host)
  }

  private mutating func dispatch(_ event: QueuedEvent) {
    switch event {
    case .datagram(let packet, let to): datagramArrived(packet, to: to)
    case .read(let packet, let host, let process):
      guard hosts[host].process == process else { return }
      read(packet, on: host)
    case .post(let stamp, let provenance, let notifier, let to): notifyArrived(stamp, provenance, by: notifier, to: to)
    case .event(let event, let host, let process): deliver(event, to: host, process: process)
    case .synced(let stamp, let host, let process): syncFinished(stamp, on: host, process: process)
    case .coreIsFree(let id): useCore(of: id)
    case .action(let action): perform(action)
    case .flood(let id): continueFlood(id)
    }
  }

  /// Delivers an event to a process that may have ended or paused meanwhile.
  mutating func deliver(_ event: Event, to host: Int, process: Int) {
    guard hosts[host].process == process else { return }
    switch hosts[host].activity {
    case .running: handle(event, on: host)
    // A real event would wait in a pipe or a socket until the process resumes; polling is close enough.
    case .paused: queue.add(.event(event, host: host, process: process), at: time + Cluster.pausedPollInterval)
    case .down: break
    }
  }

  /// How often we check whether a paused process can take its waiting events, other than datagrams.
  private static let pausedPollInterval: Duration = .milliseconds(50)

  // MARK: Steps

  /// Gives one event to one node, checks the rules, records the step and performs its effects. `moreFollow` tells the
  /// node that further events are waiting, so that it may put off its timers. `transitStart` is that of a `Packet`.
  @discardableResult
  mutating func handle(_ event: Event, on host: Int, moreFollow: Bool = false, transitStart: Instant? = nil) -> [Effect]
  {
    guard violation == nil else { return [] }
    if case .moved = event { hosts[host].advertisesOldAddress = false }
    let now = readClock(of: host)
    var previousSenderRecord: RecordSnapshot?
    if invariants.checksPairwiseRules {
      previousSenderRecord = nodes.read(host) { node in IncarnationRules.outdatedSenderRecord(for: event, in: node) }
    }
    var stateBeforeDrop: NodeSnapshot?
    if case .datagramDropped = event { stateBeforeDrop = nodes.read(host, NodeSnapshot.init) }
    let previouslyShown = nodes[host].stamp
    let previousLatest = nodes[host].replica.register.latest
    var effects: [Effect] = []
    if let delivered = mutated(event, for: host) {
      effects = nodes[host].handle(delivered, at: now, moreFollow: moreFollow)
    }
    if let mutation { effects = mutation.effects(host, event, effects) }
    let publishedBefore = invariants.published(host)
    let isOverdue = !moreFollow && deadline(of: host) <= now.monotonic
    let step = Step(
      host: host, event: event, effects: effects, previouslyShown: previouslyShown, shownStamp: nodes[host].stamp,
      previousLatest: previousLatest, latest: nodes[host].replica.register.latest, isOverdue: isOverdue,
      transitStart: transitStart,
      time: time, wall: now.wall, previousSenderRecord: previousSenderRecord,
      hasVoters: hosts[host].settings.voters != nil, previousProvenance: hosts[host].provenance,
      provenance: nodes.read(host) { node in node.provenance(of: node.stamp) })
    hosts[host].show(step.provenance)
    violation = nodes.read(host) { [hostsSnapshot] node in
      invariants.check(step, node, slots: owners.count, hostsSnapshot)
    }
    if let stateBeforeDrop, case .datagramDropped(let reason, _) = event {
      checkNothingLearnt(since: stateBeforeDrop, on: host, dropReason: reason)
    }
    trace.append(step, seeds: hosts[host].settings.seeds)
    if invariants.published(host) != publishedBefore {
      hosts[host].stampSince = time
      publications?.append(StampAdoption(time: time, host: host, stamp: invariants.published(host)))
    }
    for effect in effects { perform(effect, of: host) }
    scheduleWakeUp(host)
    return effects
  }

  /// The event that the node gets: this one, unless a planted bug changes or drops it.
  private func mutated(_ event: Event, for host: Int) -> Event? {
    guard let mutation else { return event }
    return mutation.event(host, event)
  }

  var hostsSnapshot: HostsSnapshot { HostsSnapshot(hosts: hosts, mappings: mappings, time: time) }

  /// The clocks as the host's node reads them now.
  func readClock(of host: Int) -> Now {
    let now = hosts[host].clock.now(at: time)
    guard let mutation else { return now }
    return mutation.clock(host, now)
  }

  /// The next deadline of a host's node. Avoid `??` here: its closure would copy the node, which costs a third of a
  /// step's work.
  private func deadline(of host: Int) -> Instant {
    let deadline = nodes[host].nextDeadline
    guard let mutation else { return deadline }
    return mutation.deadline(host, deadline)
  }

  /// Sets the host's wake-up to its node's deadline, plus a random delay, because real timers fire late.
  mutating func scheduleWakeUp(_ host: Int) {
    guard hosts[host].activity == .running else { return }
    let deadline = deadline(of: host)
    let isAlreadyScheduled = deadline == hosts[host].scheduledDeadline && wakeUps.time(of: host) > time
    if isAlreadyScheduled { return }
    hosts[host].scheduledDeadline = deadline
    let maximumLateness = Int(hosts[host].lateness.microseconds) + Cluster.timerLatenessMicroseconds
    let trueDeadline = max(hosts[host].clock.trueTime(of: deadline), time)
    wakeUps.set(host, to: trueDeadline + .microseconds(latenessGenerator.below(maximumLateness)))
    hosts[host].lateWakeUp = hosts[host].isBusy ? wakeUps.time(of: host) : nil
  }

  /// How late a timer may fire, in microseconds, as in real event loops.
  private static let timerLatenessMicroseconds = 100

  mutating func nextRequest() -> RequestID {
    requestCount += 1
    return RequestID(requestCount)
  }

  // MARK: Convergence

  /// What still keeps the cluster from converging, and on which host; nil if it has (see `ConvergenceRules`).
  func disagreement() -> (host: Int, finding: ViolationCollector.Finding)? {
    let views = running.map { host in
      NodeView(
        host: host, address: hosts[host].address, isLeaving: hosts[host].isLeaving,
        hasPendingRequest: invariants.hasPendingRequest(on: host), status: status(of: host))
    }
    return ConvergenceRules.difference(of: views, ignoring: invariants.ignored)
  }

  /// Whether every running node's list of active members looks complete. The check takes linear time, so we can afford
  /// it often, even with thousands of hosts.
  package var isAcquainted: Bool { shareAcquainted == 1 }

  /// The share of the running nodes whose list of active members looks complete: its length is the number of running
  /// nodes, and its digest equals that of the first running node.
  var shareAcquainted: Double {
    let running = running
    guard let first = running.first else { return 1 }
    let digest = nodes[first].activeMembers.digest
    let acquaintedCount = running.count { nodes[$0].activeMembers == (running.count, digest) }
    return Double(acquaintedCount) / Double(running.count)
  }

  /// Runs until the cluster has converged, or the bound has passed.
  /// - Returns: how long it took; nil if the cluster never converged, which is a violation.
  @discardableResult
  package mutating func settle(within bound: Duration) -> Duration? {
    let start = time
    while violation == nil {
      guard let (host, finding) = disagreement() else { return time - start }
      if time - start >= bound {
        recordViolation(finding.rule, on: host, finding.detail)
      } else {
        if remedies != nil { applyRemedy() }
        run(for: Cluster.checkInterval)
      }
    }
    return nil
  }

  /// How often we check whether the cluster has converged.
  private static let checkInterval: Duration = .milliseconds(50)

  /// The processes that are running, without paused ones.
  package var running: [Int] { hosts.indices.filter { hosts[$0].activity == .running } }

  /// The stamp that a host's process published last.
  package func stamp(of host: Int) -> Stamp { invariants.published(host) }

  /// The members that a host's node lists as alive or suspect, including itself.
  package func activeMembers(of host: Int) -> Int {
    status(of: host).members.count { $0.status == .alive || $0.status == .suspect }
  }

  /// The status of a host's node, with its member list.
  package func status(of host: Int) -> StatusSnapshot {
    let status = nodes[host].status(at: readClock(of: host))
    return mutation?.status(host, status) ?? status
  }

  /// The total traffic of all hosts.
  package var sent: Traffic { hosts.reduce(Traffic()) { $0 + $1.sent } }

  /// If the faults end now, they can still cause false accusations until this time.
  ///
  /// A probe whose pings were lost during the faults fails only later: by up to half a minute, with the worst local
  /// health and slow round trips. Allowing that much in every trial would hide bugs, so we ask each node when its
  /// current probe ends. We add a second for the accused member to refute.
  var faultEffectsEnd: Instant {
    var lastProbeEnd = time
    for host in running {
      guard let probeEnd = nodes[host].probeEnd else { continue }
      lastProbeEnd = max(lastProbeEnd, hosts[host].clock.trueTime(of: probeEnd))
    }
    return lastProbeEnd + .seconds(1)
  }

  // MARK: Lost writes

  /// How many of their writes the running nodes count as overwritten, and how many as unknown.
  package var reportedLosses: (overwritten: Int, unknown: Int) {
    let outcomes = running.map { nodes[$0].replica.ownWrites }
    let overwritten = outcomes.reduce(0) { $0 + Int($1.overwritten) }
    let unknown = outcomes.reduce(0) { $0 + Int($1.unknown) }
    return (overwritten, unknown)
  }

  // MARK: Rules

  /// Records a broken rule, unless the rule is ignored.
  mutating func recordViolation(_ rule: ViolationError.Rule, on host: Int, _ detail: String) {
    violation = violation ?? invariants.violation(rule, host, detail, at: time)
  }

  /// Checks a node's status against the ground truth.
  mutating func check(_ view: StatusSnapshot, of host: Int) {
    violation = violation ?? invariants.check(view, of: host, at: time)
  }

  /// Throws if a rule was broken, because measurements of such a run mean nothing.
  package func check() throws(ViolationError) {
    if let violation { throw violation }
  }
}
