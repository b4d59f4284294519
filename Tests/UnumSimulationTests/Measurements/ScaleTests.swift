// Checks that a member's costs grow at most logarithmically with the size of the cluster.
//
// Every test run compares eight nodes with 128 and a thousand. This runs the whole curve, in release:
//
//     UNUM_FIGURES=1 swift test -c release -Xswiftc -enable-testing --filter ScaleTests
//
// and further sizes by `UNUM_SCALE`, ten thousand nodes among them:
//
//     UNUM_SCALE=10000 swift test -c release -Xswiftc -enable-testing --filter ScaleTests
//
// `UNUM_JOIN=1000,2000` adds sizes for the mass start. A node needs 104 bytes for each member, and 24 more for the
// probe order, so ten thousand nodes take 13.3 GB of memory. `Tests/Benchmarks/README.md` has some results.
//
// Simulated figures are checked against bounds. Real times are only printed, because they depend on the machine.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

/// The comma-separated cluster sizes in an environment variable.
private func extraSizes(from variable: String) -> [Int] {
  guard let text = TestVariable.text(variable) else { return [] }
  return text.split(separator: ",").compactMap { Int($0) }
}

/// Resident memory of this process in bytes; 0 if the system does not report it.
private func residentMemory() -> Double {
  guard let status = try? String(contentsOfFile: "/proc/self/status", encoding: .utf8) else { return 0 }
  let words = status.split(whereSeparator: \.isWhitespace)
  guard let label = words.firstIndex(of: "VmRSS:"), let kibibytes = Double(words[label + 1]) else { return 0 }
  return kibibytes * 1024
}

/// The tests are serialized because they measure real time, and the memory of the whole process.
@Suite(.simulationThreads, .serialized) struct ScaleTests {
  /// What one size costs.
  private struct Costs {
    var packetsPerSecond = 0.0
    var bytesPerSecond = 0.0
    var packetsPerWrite = 0.0
    var writeSeconds = 0.0
    var packetsPerCrash = 0.0
    var detectionSeconds = 0.0
    var joinSeconds = 0.0
    var microsecondsPerEvent = 0.0
    /// The bytes that one node needs for one member.
    var memoryPerPair = 0.0
    var realSeconds = 0.0
  }

  /// Settings with room for this many hosts and one newcomer.
  private static func settings(for hosts: Int) -> Settings {
    var settings = Settings.withoutReports
    settings.maximumMembers = max(settings.maximumMembers, hosts + 1)
    return settings
  }

  /// - Parameter baselineMemory: the process's memory before the first size. Later sizes reuse what earlier ones freed.
  private static func costs(of hosts: Int, baselineMemory: Double) throws -> Costs {
    var costs = Costs()
    let setUpStart = ContinuousClock.now
    var cluster = Cluster.acquainted(hosts: hosts, settings: settings(for: hosts), warmUp: .seconds(1))
    let stepsBefore = cluster.trace.steps
    let measurementStart = ContinuousClock.now

    measureIdle(&cluster, into: &costs)
    measureWrite(&cluster, into: &costs)
    measureCrash(&cluster, into: &costs)
    measureJoin(&cluster, into: &costs)

    let microseconds = (ContinuousClock.now - measurementStart) / .microseconds(1)
    let steps = max(1, cluster.trace.steps - stepsBefore)
    costs.microsecondsPerEvent = microseconds / Double(steps)
    costs.memoryPerPair = max(0, residentMemory() - baselineMemory) / Double(hosts * hosts)
    costs.realSeconds = (ContinuousClock.now - setUpStart).inSeconds
    try cluster.check()
    return costs
  }

  /// What a node sends in a second while nothing happens, headers included.
  private static func measureIdle(_ cluster: inout Cluster, into costs: inout Costs) {
    let duration = Settings().period * 5
    let sentBefore = cluster.sent
    cluster.run(for: duration)
    let nodeSeconds = Double(cluster.hosts.count) * duration.inSeconds
    let rate = (cluster.sent - sentBefore).divided(by: nodeSeconds)
    costs.packetsPerSecond = rate.packets
    costs.bytesPerSecond = rate.bytes
  }

  /// The packets that each node has sent since `start`, on top of the idle two packets a period.
  private static func extraPackets(_ cluster: borrowing Cluster, since start: Instant, sentBefore: Int) -> Double {
    let periods = (cluster.time - start) / Settings().period
    let packetsPerNode = Double(cluster.sent.datagrams - sentBefore) / Double(cluster.hosts.count)
    return packetsPerNode - 2 * periods
  }

  private static func measureWrite(_ cluster: inout Cluster, into costs: inout Costs) {
    let start = cluster.time
    let sentBefore = cluster.sent.datagrams
    cluster.write(7, on: 0)
    let stamp = cluster.stamp(of: 0)
    cluster.run(for: .milliseconds(200))
    #expect(cluster.hosts.indices.allSatisfy { cluster.stamp(of: $0) >= stamp })
    let lastAdoption = cluster.hosts.map(\.stampSince).max()!
    costs.writeSeconds = (lastAdoption - start).inSeconds
    costs.packetsPerWrite = extraPackets(cluster, since: start, sentBefore: sentBefore)
  }

  private static func measureCrash(_ cluster: inout Cluster, into costs: inout Costs) {
    let start = cluster.time
    let sentBefore = cluster.sent.datagrams
    let others = cluster.hosts.count - 1
    cluster.perform(.crash(1))
    cluster.run(until: start + .seconds(30)) { $0.membershipLog.trueDeaths >= others }
    costs.detectionSeconds = (cluster.time - start).inSeconds
    cluster.run(for: .milliseconds(200))
    costs.packetsPerCrash = extraPackets(cluster, since: start, sentBefore: sentBefore)
  }

  private static func measureJoin(_ cluster: inout Cluster, into costs: inout Costs) {
    let hosts = cluster.hosts.count
    let newcomer = cluster.addHost(seeds: .hosts(0), settings: settings(for: hosts))
    let start = cluster.time
    let changesBefore = cluster.membershipLog.changes.count
    cluster.perform(.start(newcomer))
    let address = cluster.hosts[newcomer].address
    // `measureCrash` has killed one host.
    let members = hosts - 1
    cluster.run(until: start + .seconds(30)) { cluster in
      // Each member causes two changes: it lists the newcomer, and the newcomer lists it.
      let changes = cluster.membershipLog.changes[changesBefore...]
      guard changes.count >= 2 * members else { return false }
      let membersListingNewcomer = changes.count { $0.address == address && $0.to == .alive }
      return membersListingNewcomer >= members
    }
    costs.joinSeconds = (cluster.time - start).inSeconds
  }

  @Test func `writes, crashes and joins cost a member little more in a large cluster than in one of eight`() throws {
    let table = Table()
    table.row(
      "hosts", "packets/s", "bytes/s", "write s", "packets each", "dead on all s", "packets each", "join of one s",
      "µs an event", "B a pair", "took s")
    let baselineMemory = residentMemory()
    let sizes = isFullRun ? [8, 32, 128, 512, 1000] : [8, 128, 1000]
    for hosts in sizes + extraSizes(from: "UNUM_SCALE") {
      let costs = try Self.costs(of: hosts, baselineMemory: baselineMemory)
      table.row(
        "\(hosts)", formatted(costs.packetsPerSecond), formatted(costs.bytesPerSecond), formatted(costs.writeSeconds),
        formatted(costs.packetsPerWrite), formatted(costs.detectionSeconds), formatted(costs.packetsPerCrash),
        formatted(costs.joinSeconds),
        formatted(costs.microsecondsPerEvent), formatted(costs.memoryPerPair), formatted(costs.realSeconds))

      let logarithm = log2(Double(hosts) + 1)
      // A ping and an ack in each period, plus an occasional other datagram.
      let idlePacketsPerSecond = 2 / Settings().period.inSeconds
      #expect(abs(costs.packetsPerSecond - idlePacketsPerSecond) < 0.3)
      // A node pushes a write to four members in each of three rounds. The limit allows those 12 packets twice, plus a
      // few replies to members that still sent the old value.
      #expect(costs.packetsPerWrite < 30)
      #expect(costs.writeSeconds < 0.01 * logarithm)
      // A suspicion, its confirmations and the death are pushed the same way, and a few nodes ping because of them.
      #expect(costs.packetsPerCrash < 40 * logarithm)
      #expect(costs.detectionSeconds < 3)
      #expect(costs.joinSeconds < 5)
    }
  }

  /// A seed admits `Settings.newcomerRate` newcomers a second that prove their address, so one seed is enough.
  @Test func `all start at once and find each other, as fast as a seed admits newcomers`() throws {
    let table = Table()
    table.row("hosts", "seeds", "join of all s", "took s")
    let sizes = isFullRun ? [8, 50, 128, 512, 1000] : [8, 50]
    for hosts in sizes + extraSizes(from: "UNUM_JOIN") {
      let admissionSeconds = Double(hosts) / Double(Settings.newcomerRate)
      // A small cluster must form in half a second. A large one gets a second, plus the time that admission takes.
      let limit = hosts <= 50 ? 0.5 : 1 + admissionSeconds
      for seedCount in [1, 10] where seedCount < hosts {
        let start = ContinuousClock.now
        let joinTime = try Self.massStartTime(hosts: hosts, seedCount: seedCount)
        let realTime = ContinuousClock.now - start

        table.row("\(hosts)", "\(seedCount)", formatted(joinTime.inSeconds), formatted(realTime.inSeconds))
        #expect(joinTime.inSeconds < limit)
      }
    }
  }

  /// The time from the start of all nodes until each lists all.
  private static func massStartTime(hosts: Int, seedCount: Int) throws -> Duration {
    let seeds = (0..<seedCount).map { [$0] }
    var cluster = Cluster(seed: 1)
    for _ in 0..<hosts { cluster.addHost(seeds: seeds, settings: settings(for: hosts)) }
    cluster.startProcesses(on: 0..<hosts)
    #expect(!cluster.isAcquainted)
    let time = cluster.runUntilAcquainted(checkingEvery: .milliseconds(10), timeout: .seconds(300))
    try cluster.check()
    return time
  }
}
