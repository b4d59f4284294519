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
  private var reaches: [ProcessHistory] = []

  mutating func addHost() { reaches.append(ProcessHistory()) }

  mutating func started(_ host: Int, at time: Instant) { reaches[host] = ProcessHistory(at: time) }

  /// Updates the paths after an action.
  mutating func updatePaths(_ now: HostsSnapshot, _ network: Network, isQuiet: Bool, namesAreTrue: Bool) {
    paths.updatePaths(now, network, isQuiet: isQuiet, namesAreTrue: namesAreTrue)
  }

  /// If the process accepted a client's write, checks that the write went on top of what others certainly held.
  mutating func check(_ step: Step, _ node: Node, _ now: HostsSnapshot, _ findings: inout ViolationCollector) {
    if now.hosts.count <= PathHistory.mostHosts, now.isHealthy(step.host), let base = base(of: step) {
      checkWrite(step, on: base, now, &findings)
    }
    reaches[step.host].append(
      step, own: node.identity.address, tombstoneLifetime: now.hosts[step.host].settings.tombstoneLifetime)
  }

  private func checkWrite(_ step: Step, on base: UInt64, _ now: HostsSnapshot, _ findings: inout ViolationCollector) {
    // A node does not accept a generation that its clock does not allow.
    let ceiling = GenerationCeiling(wall: step.wall, released: now.hosts[step.host].settings.released).forMembers
    for other in now.hosts.indices where other != step.host && now.isHealthy(other) {
      guard let stamp = certain(for: step.host, from: other, above: base, now), base < stamp.generation,
        stamp.generation <= ceiling
      else { continue }
      findings.broken(
        .writesAreOnTop, "writes on top of generation \(base), and n\(other) held \(stamp) within its reach")
    }
  }

  /// The stamp that a host must have learnt from another by now; nil if that is not certain, or if the other held
  /// nothing above this generation. That is nearly always so, and then there is no need to look at all paths.
  private func certain(for host: Int, from other: Int, above base: UInt64, _ now: HostsSnapshot) -> Stamp? {
    let latest = now.time - WriteBaseRule.spreading
    let clear = paths.since(host, other)
    guard clear <= latest else { return nil }
    let ours = reaches[host]
    let theirs = reaches[other]
    guard let held = theirs.held(at: latest), base < held.stamp.generation else { return nil }
    // A process asks its seeds when it starts.
    let isSeed = now.hosts[host].seeds.contains { $0.contains(other) }
    let hasAsked = isSeed && clear <= ours.started && paths.namesSince <= ours.started
    let asked = hasAsked ? theirs.held(at: ours.started)?.stamp : nil
    guard clear < held.since, ours.lists(now.hosts[other].address, since: held.since),
      theirs.lists(now.hosts[host].address, since: held.since)
    else { return asked }
    let reachesAll = held.others <= now.hosts[other].settings.fanout
    return reachesAll || isWhole(since: held.since, now) ? held.stamp : asked
  }

  /// Whether the ring is closed: all running nodes have reached and listed each other, and nobody else, since `start`.
  private func isWhole(since start: Instant, _ now: HostsSnapshot) -> Bool {
    let members = now.hosts.indices.filter { now.hosts[$0].activity != .down }
    return members.allSatisfy { one in
      guard now.isHealthy(one), reaches[one].others == members.count - 1 else { return false }
      return members.allSatisfy { other in
        other == one
          || (paths.since(one, other) < start && reaches[one].lists(now.hosts[other].address, since: start))
      }
    }
  }

  /// The generation on top of which the node accepted the first client's write of this step; nil without a write.
  private func base(of step: Step) -> UInt64? {
    // If there is a disk, the node makes the write now, and shows and answers it later.
    if case .writeRequested = step.event, step.latest > step.stamp, step.latest != reaches[step.host].latest {
      return step.latest.generation - 1
    }
    guard step.confirmsOwnWrites, step.event != .stored else { return nil }
    // The stamp published with the answer is the one that was written, whatever the answer says.
    var written: Stamp?
    for effect in step.effects {
      switch effect {
      case .publish(let stamp): written = stamp
      case .answer(_, .done): return written.map { $0.generation - 1 }
      default: break
      }
    }
    return nil
  }

  /// How long a stamp takes to reach all members within reach: ten hops, each with the delay of a quiet network and
  /// reordered once.
  private static let spreading: Duration = .milliseconds(400)
}
