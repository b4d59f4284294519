// Checks that a client's write goes on top of what every member within reach has held for longer than a stamp takes to
// spread. The sides of a partition are exempt: they write concurrently, and report the loss later.
//
// The protocol only promises that stamps spread, so the rule says when that is certain. Suppose that the path between
// two hosts was clear, and each listed the other, since before one of them adopted its stamp. Then that host pushed the
// stamp to the other or, if it lists more members than it pushes to, to its neighbours in the ring, which pushed it to
// theirs. Also, a starting process asked its seed, if the seed was running and reachable and its name resolved
// correctly. But pushes during faults may be lost, and the next probe may take a minute at the worst local health. The
// rule exempts that case; `ConvergenceRules` checks that all nodes converge in the end.

internal import UnumCore

/// The rule about what a client's write goes on top of.
struct WriteBaseRule {
  private var paths = PathHistory()
  /// The view of each host's process.
  private var processes: [ProcessHistory] = []

  mutating func addHost() { processes.append(ProcessHistory()) }

  mutating func processStarted(_ host: Int, at time: Instant) { processes[host] = ProcessHistory(at: time) }

  /// Updates the paths after an action.
  mutating func updatePaths(_ snapshot: HostsSnapshot, _ network: Network, isQuiet: Bool, namesAreCorrect: Bool) {
    paths.updatePaths(snapshot, network, isQuiet: isQuiet, namesAreCorrect: namesAreCorrect)
  }

  /// If the process accepted a client's write, checks that the write went on top of what others certainly held.
  mutating func check(_ step: Step, _ node: Node, _ snapshot: HostsSnapshot, _ findings: inout ViolationCollector) {
    if snapshot.hosts.count <= PathHistory.maximumHosts, snapshot.isHealthy(step.host), let base = base(of: step) {
      checkWrite(step, on: base, snapshot, &findings)
    }
    processes[step.host].append(
      step, localAddress: node.identity.address, tombstoneLifetime: snapshot.hosts[step.host].settings.tombstoneLifetime
    )
  }

  private func checkWrite(
    _ step: Step, on base: UInt64, _ snapshot: HostsSnapshot, _ findings: inout ViolationCollector
  ) {
    // A node does not accept a generation that its clock does not allow.
    let ceiling = GenerationCeiling(wall: step.wall, released: snapshot.hosts[step.host].settings.released).forMembers
    for other in snapshot.hosts.indices where other != step.host && snapshot.isHealthy(other) {
      guard let stamp = requiredStamp(for: step.host, from: other, above: base, snapshot) else { continue }
      guard base < stamp.generation, stamp.generation <= ceiling else { continue }
      findings.broken(
        .writesAreOnTop, "writes on top of generation \(base), and n\(other) held \(stamp) within its reach")
    }
  }

  /// The stamp that a host must have learnt from another by now; nil if that is not certain, or if the other held
  /// nothing above this generation. That is nearly always so, and then there is no need to look at all paths.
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

  /// The generation on top of which the node accepted the first client's write of this step; nil without a write.
  private func base(of step: Step) -> UInt64? {
    // If there is a disk, the node makes the write now, and shows and confirms it later.
    if case .writeRequested = step.event, step.latest > step.stamp, step.latest != processes[step.host].latest {
      return step.latest.generation - 1
    }
    guard step.confirmsOwnWrites, step.event != .stored else { return nil }
    // The stamp published with the result is the one that was written, whatever the result says.
    var written: Stamp?
    for effect in step.effects {
      switch effect {
      case .publish(let stamp): written = stamp
      case .complete(_, .done): return written.map { $0.generation - 1 }
      default: break
      }
    }
    return nil
  }

  /// How long a stamp takes to reach all members within reach: ten hops, each with the delay of a quiet network and
  /// reordered once.
  private static let spreadingTime: Duration = .milliseconds(400)
}
