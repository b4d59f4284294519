// Hundreds of nodes that share two cores. Overload must not cause mass false deaths, and traffic must return to idle.
//
// The rules `loadIsBounded` and `stormsEnd` judge each run. `UNUM_LONG=1 UNUM_STORM=2000` runs the same tests at other
// sizes, with a core for every hundred nodes.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

private let size = TestVariable.text("UNUM_STORM").flatMap { Int($0) } ?? 200

@Suite(.long, .simulationThreads, .serialized) struct StormTests {
  private static let shareCores = Action.share(FaultID(1), CPUModel(cores: size / 100), among: Array(0..<size))

  private struct Recovery {
    /// The time from the end of the disturbance until all nodes agreed.
    var seconds: Double
    /// The datagrams that each node sent until traffic was idle again.
    var datagramsPerNode: Int
  }

  private static func clusterOnSharedCores() -> Cluster {
    var cluster = Cluster.acquainted(hosts: size, warmUp: .zero)
    cluster.perform(shareCores)
    cluster.run(for: .seconds(6))
    return cluster
  }

  /// Disturbs a cluster, and runs until all agree and traffic is idle again.
  @discardableResult
  private static func recover(
    _ cluster: inout Cluster, from name: String, _ disturb: (inout Cluster) -> Void
  ) throws -> Recovery {
    let sentBefore = cluster.sent.datagrams
    disturb(&cluster)
    let start = cluster.time
    let interval = Duration.milliseconds(20)
    // Run for one interval first, so that the disturbance can take effect before the first check.
    cluster.run(for: interval)
    cluster.runUntilAcquainted(checkingEvery: interval, timeout: .seconds(120) - interval)
    let seconds = (cluster.time - start).inSeconds
    if !cluster.isAcquainted { Issue.record("they never agreed") }
    QuiescenceCheck.checkTraffic(&cluster)
    try cluster.check()
    let datagramsPerNode = (cluster.sent.datagrams - sentBefore) / size
    print("| \(size) nodes, \(name) | all agree after \(formatted(seconds)) s | \(datagramsPerNode) datagrams each |")
    return Recovery(seconds: seconds, datagramsPerNode: datagramsPerNode)
  }

  @Test func `all start together, and each meets the others in a few hundred datagrams`() throws {
    var cluster = Cluster(seed: 1)
    cluster.addHosts(size, settings: .withoutReports)
    cluster.perform(Self.shareCores)

    let recovery = try Self.recover(&cluster, from: "all start") { cluster in
      for host in 0..<size {
        cluster.perform(.start(host))
        cluster.run(for: .milliseconds(2))
      }
    }

    // The limit grows by only one datagram for every three members. It is 286 for 200 nodes.
    #expect(recovery.datagramsPerNode < 220 + size / 3)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.deaths == 0)
  }

  @Test func `when a tenth is killed, each node spends a few datagrams on each death`() throws {
    var cluster = Self.clusterOnSharedCores()

    let recovery = try Self.recover(&cluster, from: "a tenth is killed") { cluster in
      for host in stride(from: 1, to: size, by: 10) { cluster.perform(.crash(host)) }
    }

    // Members take turns to ping a suspect, so allow 3 ms for each member. The limit is 1.25 s for 200 nodes.
    #expect(recovery.seconds < 0.65 + 0.003 * Double(size))
    let killed = size / 10
    #expect(recovery.datagramsPerNode < 7 * killed)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.deaths == 0)
  }

  @Test func `few nodes declare a member dead that is slow for a while`() throws {
    var cluster = Cluster.acquainted(hosts: size, warmUp: .seconds(6))

    try Self.recover(&cluster, from: "one is slow") { cluster in
      // Host 4 gets a slow processor, and then a backlog from a pause.
      cluster.perform(.share(FaultID(2), CPUModel(cores: 1, perDatagram: .milliseconds(2)), among: [4]))
      cluster.perform(.pause(4))
      cluster.run(for: .seconds(1))
      cluster.perform(.resume(4))
      cluster.run(for: .seconds(3))
    }

    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.deaths < size / 10)
  }

  @Test func `half of the nodes are paused for five seconds, and come back`() throws {
    var cluster = Self.clusterOnSharedCores()

    let recovery = try Self.recover(&cluster, from: "half are stopped") { cluster in
      for host in stride(from: 0, to: size, by: 2) { cluster.perform(.pause(host)) }
      cluster.run(for: .seconds(5))
      for host in stride(from: 0, to: size, by: 2) { cluster.perform(.resume(host)) }
    }

    #expect(recovery.datagramsPerNode < 4 * size)
  }

  @Test func `a partition heals`() throws {
    var cluster = Self.clusterOnSharedCores()

    try Self.recover(&cluster, from: "a partition heals") { cluster in
      cluster.perform(.impair(FaultID(2), Impairment.partition([Array(0..<size / 2), Array(size / 2..<size)])))
      cluster.run(for: .seconds(20))
      let listed = cluster.activeMembers(of: 0)
      #expect(listed == size / 2)
      cluster.perform(.end(FaultID(2)))
    }
  }

  /// This tests the rule itself. In a large cluster, only a few witnesses normally ping a suspect.
  @Test func `if all members ping a suspect, they break the load rule`() {
    var settings = Settings.withoutReports
    // Up to this size, every member pings a suspect.
    settings.smallCluster = 500
    var cluster = Cluster.acquainted(hosts: 500, settings: settings, warmUp: .seconds(6))

    cluster.perform(.pause(4))
    cluster.run(for: .seconds(3))

    let brokenRule = cluster.violation?.rule
    #expect(brokenRule == .loadIsBounded)
  }

  @Test func `a node with a backlog drops stale datagrams, and responds to the newest`() throws {
    var cluster = Cluster.acquainted(hosts: 50)
    cluster.perform(.pause(4))
    cluster.run(for: .seconds(4))
    let sentBefore = cluster.hosts[4].sent.datagrams

    cluster.perform(.resume(4))

    let dropped = cluster.status(of: 4).counters.dropCount(.stale)
    let sent = cluster.hosts[4].sent.datagrams - sentBefore
    // The 49 other members have pinged the paused node several times each.
    #expect(dropped > 150)
    #expect(sent < dropped / 3)
    cluster.settle(within: .milliseconds(500))
    try cluster.check()
  }

  @Test func `a far member that is killed is known to all within four round trips`() throws {
    var far = NetworkConditions.lan
    far.delay = .milliseconds(150)

    let deaths = try (1...9).map { (seed: UInt64) in
      var cluster = Cluster.acquainted(hosts: 6, conditions: far, seed: seed, warmUp: .seconds(60))
      cluster.perform(.crash(3))
      let roundTrip: Duration = far.delay * 2
      cluster.run(for: roundTrip * 4)
      try cluster.check()
      return cluster.membershipLog.trueDeaths
    }

    // Nine runs with five observers make 45 deaths. Allow two to be late: an HTTP response that arrives after the kill
    // makes its receiver believe that the member still runs.
    #expect(deaths.reduce(0, +) >= 43, "\(deaths)")
  }
}
