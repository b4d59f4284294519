// Checks that no node writes on top of an outdated stamp. If a reachable member has held a stamp for longer than
// `spreadingTime`, the writing node must know that stamp. A write takes its default `then` from that stamp, and counts
// on from it if the clock is behind. The sides of a partition are exempt, and so are nodes that refuse each other.
//
// The protocol promises no deadline for spreading, so the rule applies only in two cases where delivery is certain.
//
// First, two hosts listed each other and had a clear path since before one of them adopted the stamp. That host then
// pushed the stamp to the other: directly in a small cluster, and from neighbour to neighbour around the ring of
// members in a larger one. Second, a process started while its seed was running, reachable and correctly resolved. It
// then asked that seed.
//
// In other cases a push may be lost, and the next probe may take a minute at the worst local health. `ConvergenceRules`
// checks that all nodes still converge in the end.

internal import UnumCore

/// The rule about what a client's write goes on top of.
struct WriteBaseRule {
  private var paths = PathHistory()
  /// The history of each host's process.
  private var processes: [ProcessHistory] = []

  mutating func addHost() { processes.append(ProcessHistory()) }

  mutating func processStarted(_ host: Int, at time: Instant) { processes[host] = ProcessHistory(at: time) }

  /// Updates the paths after an action.
  mutating func updatePaths(_ snapshot: HostsSnapshot, _ network: Network, isQuiet: Bool, namesAreCorrect: Bool) {
    paths.updatePaths(snapshot, network, isQuiet: isQuiet, namesAreCorrect: namesAreCorrect)
  }

  /// If the process accepted a client's write, checks that the write went on top of what others certainly held.
  mutating func check(_ step: Step, _ node: Node, _ snapshot: HostsSnapshot, _ findings: inout ViolationCollector) {
    if snapshot.hosts.count <= PathHistory.maximumHosts, snapshot.isHealthy(step.host),
      let base = baseGeneration(of: step)
    {
      checkWrite(step, onTopOf: base, snapshot, &findings)
    }
    processes[step.host].append(
      step, localAddress: node.identity.address, tombstoneLifetime: snapshot.hosts[step.host].settings.tombstoneLifetime
    )
  }

  private func checkWrite(
    _ step: Step, onTopOf base: UInt64, _ snapshot: HostsSnapshot, _ findings: inout ViolationCollector
  ) {
    // A node does not accept a generation that its clock does not allow.
    let ceiling = GenerationCeiling(wall: step.wall, released: snapshot.hosts[step.host].settings.released).forMembers
    for other in snapshot.hosts.indices where other != step.host && snapshot.isHealthy(other) {
      if base > 0, snapshot.mayRefuse(step.host, other) { continue }
      guard let stamp = requiredStamp(for: step.host, from: other, above: base, snapshot) else { continue }
      guard base < stamp.generation, stamp.generation <= ceiling else { continue }
      findings.broken(
        .writesAreOnTop, "writes on top of generation \(base), and n\(other) held \(stamp) within its reach")
    }
  }

  /// The stamp that `host` must have learnt from `other` by now; nil if delivery is not certain. Also nil if `other`
  /// held no generation above `base`. That is the usual case, so we test it before the costly check of all paths.
  private func requiredStamp(for host: Int, from other: Int, above base: UInt64, _ snapshot: HostsSnapshot) -> Stamp? {
    let cutoff = snapshot.time - WriteBaseRule.spreadingTime
    guard paths.clearSince(host, other) <= cutoff else { return nil }
    guard let adoption = processes[other].adoption(at: cutoff), base < adoption.stamp.generation else { return nil }
    if wasPushed(adoption, from: other, to: host, snapshot) { return adoption.stamp }
    return stampLearntAtStart(by: host, from: other, snapshot)
  }

  /// Whether a stamp that `other` adopted has certainly reached `host` by pushes: directly, or around the ring.
  private func wasPushed(_ adoption: ProcessHistory.Adoption, from other: Int, to host: Int, _ snapshot: HostsSnapshot)
    -> Bool
  {
    guard isConnected(host, to: other, since: adoption.since, snapshot) else { return false }
    guard isConnected(other, to: host, since: adoption.since, snapshot) else { return false }
    let wasPushedToAll = adoption.activePeerCount <= snapshot.hosts[other].settings.fanout
    return wasPushedToAll || isRingClosed(since: adoption.since, snapshot)
  }

  /// The stamp that a process got by asking `other` when it started; nil unless `other` was a reachable seed.
  private func stampLearntAtStart(by host: Int, from other: Int, _ snapshot: HostsSnapshot) -> Stamp? {
    let startedAt = processes[host].startedAt
    let isSeed = snapshot.hosts[host].seeds.contains { $0.contains(other) }
    let wasReachable = paths.clearSince(host, other) <= startedAt && paths.namesCorrectSince <= startedAt
    guard isSeed, wasReachable else { return nil }
    return processes[other].adoption(at: startedAt)?.stamp
  }

  /// Whether a host has had a clear path to another, and has listed it, since before `start`.
  private func isConnected(_ host: Int, to other: Int, since start: Instant, _ snapshot: HostsSnapshot) -> Bool {
    paths.clearSince(host, other) < start && processes[host].lists(snapshot.hosts[other].address, since: start)
  }

  /// Whether the ring is closed: all running nodes have reached and listed each other, and nobody else, since `start`.
  private func isRingClosed(since start: Instant, _ snapshot: HostsSnapshot) -> Bool {
    let members = snapshot.hosts.indices.filter { snapshot.hosts[$0].activity != .down }
    for host in members {
      guard snapshot.isHealthy(host), processes[host].activePeerCount == members.count - 1 else { return false }
      for other in members where other != host {
        guard isConnected(host, to: other, since: start, snapshot) else { return false }
      }
    }
    return true
  }

  /// The generation that this step's first write was made on top of; nil if the step has no write.
  private func baseGeneration(of step: Step) -> UInt64? {
    // Writes that are accepted at `.stored` were checked when they were requested.
    guard !step.hasVoters, step.event != .stored else { return nil }
    var base = step.previousLatest
    var lastPublished: Stamp?
    for effect in step.effects {
      // A write is published just before it is accepted, so its base is the stamp before that.
      if step.ownWrite(acceptedBy: effect) != nil { return base.lastGeneration }
      if case .publish(let stamp) = effect { base = max(base, exchange(&lastPublished, with: stamp) ?? base) }
    }
    // If there is a disk, the node makes the write now, and shows and accepts it later.
    guard case .writeRequested = step.event, step.latest > max(step.shownStamp, base) else { return nil }
    return base.lastGeneration
  }

  /// How long a stamp takes to reach all members within reach: ten hops, each with the delay of a quiet network and
  /// reordered once.
  private static let spreadingTime: Duration = .milliseconds(400)
}
