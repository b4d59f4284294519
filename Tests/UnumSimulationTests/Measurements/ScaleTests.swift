// What a member costs as the cluster grows: no more than a logarithm.
//
// Every test run compares eight nodes with 128 and a thousand. This runs the whole curve, in release:
//
//     UNUM_FIGURES=1 swift test -c release -Xswiftc -enable-testing --filter ScaleTests
//
// and further sizes by `UNUM_SCALE`, ten thousand nodes among them:
//
//     UNUM_SCALE=10000 swift test -c release -Xswiftc -enable-testing --filter ScaleTests
//
// `UNUM_JOIN=1000,2000` adds sizes at which all start at once. Each node lists each other one, in 104 bytes and 24 more
// for its turn to be probed, so ten thousand take 13.3 GB of memory; `Tests/Benchmarks/README.md` has some of what it
// printed. Counts are held to bounds. Times of the machine are printed only: they are the machine's as much as the
// code's.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

/// The sizes in an environment variable.
private func named(in variable: String) -> [Int] {
  TestVariable.text(variable)?.split(separator: ",").compactMap { Int($0) } ?? []
}

private let sizes = (isFull ? [8, 32, 128, 512, 1000] : [8, 128, 1000]) + named(in: "UNUM_SCALE")

/// Resident memory of this process in bytes; 0 if the system does not say.
private func residentMemory() -> Double {
  let text = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
  let kibibytes = text.split(whereSeparator: \.isWhitespace).drop { $0 != "VmRSS:" }.dropFirst().first
  return (kibibytes.flatMap { Double($0) } ?? 0) * 1024
}

/// One after another, because they measure time, and the memory of the whole process.
@Suite(.simulationThreads, .serialized) struct ScaleTests {
  /// What one size costs.
  private struct Costs {
    var packetsPerSecond = 0.0
    var bytesPerSecond = 0.0
    var packetsPerWrite = 0.0
    var write = 0.0
    var packetsPerCrash = 0.0
    var detection = 0.0
    var joinOfOne = 0.0
    var microsecondsPerEvent = 0.0
    var memoryPerPair = 0.0
    var seconds = 0.0
  }

  /// The costs of all sizes, with room for one more than there are.
  private static func settings(for hosts: Int) -> Settings {
    var settings = Experiment(hosts: hosts).settings
    settings.maximumMembers = max(settings.maximumMembers, hosts + 1)
    return settings
  }

  /// - Parameter memory: that of the process before the first size; memory that smaller clusters left is reused.
  private static func costs(of hosts: Int, since memory: Double) throws -> Costs {
    var costs = Costs()
    let wall = ContinuousClock.now
    var cluster = acquainted(hosts, settings(for: hosts), quiet: .seconds(1))
    let (steps, worked) = (cluster.trace.steps, ContinuousClock.now)
    measureQuiet(&cluster, into: &costs)
    measureWrite(&cluster, into: &costs)
    measureCrash(&cluster, into: &costs)
    measureJoin(&cluster, into: &costs)
    costs.microsecondsPerEvent =
      (ContinuousClock.now - worked) / .microseconds(1) / Double(max(1, cluster.trace.steps - steps))
    costs.memoryPerPair = max(0, residentMemory() - memory) / Double(hosts * hosts)
    costs.seconds = (ContinuousClock.now - wall).inSeconds
    try cluster.check()
    return costs
  }

  /// What a node sends in a second while nothing happens, headers included.
  private static func measureQuiet(_ cluster: inout Cluster, into costs: inout Costs) {
    let (start, before) = (cluster.time, cluster.sent)
    cluster.run(for: Settings().period * 5)
    let share = Double(cluster.hosts.count) * (cluster.time - start).inSeconds
    let rate = (cluster.sent - before).divided(by: share)
    (costs.packetsPerSecond, costs.bytesPerSecond) = (rate.packets, rate.bytes)
  }

  /// What each node has sent since then, on top of the idle two packets a period.
  private static func packetsEach(_ cluster: borrowing Cluster, since start: Instant, _ before: Int) -> Double {
    let idle = 2 * ((cluster.time - start) / Settings().period)
    return Double(cluster.sent.datagrams - before) / Double(cluster.hosts.count) - idle
  }

  private static func measureWrite(_ cluster: inout Cluster, into costs: inout Costs) {
    let (start, before) = (cluster.time, cluster.sent.datagrams)
    cluster.perform(.set(0, 7))
    let stamp = cluster.stamp(of: 0)
    cluster.run(for: .milliseconds(200))
    #expect(cluster.hosts.indices.allSatisfy { cluster.stamp(of: $0) >= stamp })
    costs.write = ((cluster.hosts.map(\.stampSince).max() ?? start) - start).inSeconds
    costs.packetsPerWrite = packetsEach(cluster, since: start, before)
  }

  private static func measureCrash(_ cluster: inout Cluster, into costs: inout Costs) {
    let (start, before, others) = (cluster.time, cluster.sent.datagrams, cluster.hosts.count - 1)
    cluster.perform(.crash(1))
    cluster.run(until: start + .seconds(30)) { $0.membershipLog.trueDeaths >= others }
    costs.detection = (cluster.time - start).inSeconds
    cluster.run(for: .milliseconds(200))
    costs.packetsPerCrash = packetsEach(cluster, since: start, before)
  }

  private static func measureJoin(_ cluster: inout Cluster, into costs: inout Costs) {
    let hosts = cluster.hosts.count
    let newcomer = cluster.addHost(seeds: [[0]], settings: settings(for: hosts))
    let (start, known) = (cluster.time, cluster.membershipLog.changes.count)
    cluster.perform(.start(newcomer))
    let address = cluster.hosts[newcomer].address
    // It knows all active members, and they know it: as many changes as there are views of each other.
    cluster.run(until: start + .seconds(30)) { cluster in
      cluster.membershipLog.changes.count - known >= 2 * (hosts - 1)
        && cluster.membershipLog.changes[known...].count { $0.address == address && $0.to == .alive } >= hosts - 1
    }
    costs.joinOfOne = (cluster.time - start).inSeconds
  }

  @Test func `writes, crashes and joins cost a member little more in a large cluster than in one of eight`() throws {
    let table = Table()
    table.row(
      "hosts", "packets/s", "bytes/s", "write s", "packets each", "dead on all s", "packets each", "join of one s",
      "µs an event", "B a pair", "took s")
    let memory = residentMemory()
    for hosts in sizes {
      let costs = try ScaleTests.costs(of: hosts, since: memory)
      table.row(
        "\(hosts)", short(costs.packetsPerSecond), short(costs.bytesPerSecond), short(costs.write),
        short(costs.packetsPerWrite), short(costs.detection), short(costs.packetsPerCrash), short(costs.joinOfOne),
        short(costs.microsecondsPerEvent), short(costs.memoryPerPair), short(costs.seconds))
      let logarithm = log2(Double(hosts) + 1)
      // A ping and an ack in each period, and whatever else is due at times.
      #expect(abs(costs.packetsPerSecond - 2 / Settings().period.inSeconds) < 0.3)
      // Three rounds of four pushes, twice if a newer round begins, and a response to each that came too late.
      #expect(costs.packetsPerWrite < 30)
      #expect(costs.write < 0.01 * logarithm)
      // A suspicion, its confirmations and the death are pushed the same way, and a few nodes ping because of them.
      #expect(costs.packetsPerCrash < 40 * logarithm)
      #expect(costs.detection < 3)
      #expect(costs.joinOfOne < 5)
    }
  }

  /// A seed admits `Settings.newcomerRate` newcomers a second that prove their address, so one seed is enough.
  @Test func `all start at once and find each other, as fast as a seed admits newcomers`() throws {
    let table = Table()
    table.row("hosts", "seeds", "join of all s", "took s")
    for hosts in (isFull ? [8, 50, 128, 512, 1000] : [8, 50]) + named(in: "UNUM_JOIN") {
      for seeds in [1, 10] where seeds < hosts {
        let wall = ContinuousClock.now
        let (time, settings) = try ScaleTests.joinOfAll(hosts, seeds: seeds)
        table.row("\(hosts)", "\(seeds)", short(time.inSeconds), short((ContinuousClock.now - wall).inSeconds))
        #expect(time.inSeconds < (hosts <= 50 ? 0.5 : 1 + Double(hosts) / Double(settings.newcomerRate)))
      }
    }
  }

  /// The time from the start of all nodes until each lists all.
  private static func joinOfAll(_ hosts: Int, seeds: Int) throws -> (Duration, Settings) {
    let settings = settings(for: hosts)
    var cluster = Cluster(seed: 1)
    for _ in 0..<hosts { cluster.addHost(seeds: (0..<seeds).map { [$0] }, settings: settings) }
    for host in 0..<hosts { cluster.perform(.start(host)) }
    let start = cluster.time
    #expect(!cluster.isAcquainted)
    while !cluster.isAcquainted, cluster.violation == nil, cluster.time - start < .seconds(300) {
      cluster.run(for: .milliseconds(10))
    }
    try cluster.check()
    return (cluster.time - start, settings)
  }
}
