// Hundreds of nodes that share two cores: whatever happens, nobody is buried, and the cluster calms down.
//
// The rules `loadIsBounded` and `stormsEnd` judge each run. `UNUM_LONG=1 UNUM_STORM=2000` plays the same at other
// sizes, with a core for every hundred nodes.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

private let size = TestVariable.text("UNUM_STORM").flatMap { Int($0) } ?? 200

@Suite(.long, .simulationThreads, .serialized) struct StormTests {
  private static let processor = Action.share(FaultID(1), CPUModel(cores: size / 100), among: Array(0..<size))

  private static func crowd() -> Cluster {
    var cluster = acquainted(size, Experiment(hosts: size).settings, quiet: .zero)
    cluster.perform(processor)
    cluster.run(for: .seconds(6))
    return cluster
  }

  /// Disturbs a cluster, and runs until all agree and traffic is idle again.
  /// - Returns: the seconds from the end of the disturbance until all agreed, and the datagrams of each node until
  ///   traffic was idle again.
  private static func recover(_ cluster: inout Cluster, from name: String, _ disturb: (inout Cluster) -> Void) throws
    -> (seconds: Double, datagrams: Int)
  {
    let before = cluster.sent.datagrams
    disturb(&cluster)
    let start = cluster.time
    repeat {
      cluster.run(for: .milliseconds(20))
    } while !cluster.isAcquainted && cluster.violation == nil
      && cluster.time - start < .seconds(120)
    let seconds = (cluster.time - start).inSeconds
    if !cluster.isAcquainted { Issue.record("they never agreed") }
    QuiescenceCheck.checkTraffic(&cluster)
    try cluster.check()
    let each = (cluster.sent.datagrams - before) / size
    print("| \(size) nodes, \(name) | all agree after \(short(seconds)) s | \(each) datagrams each |")
    return (seconds, each)
  }

  @Test func `all start together, and each meets the others in a few hundred datagrams`() throws {
    var cluster = Cluster(seed: 1)
    for host in 0..<size { cluster.addHost(seeds: host == 0 ? [] : [[0]], settings: Experiment(hosts: size).settings) }
    cluster.perform(Self.processor)
    let (_, datagrams) = try Self.recover(&cluster, from: "all start") { cluster in
      for host in 0..<size {
        cluster.perform(.start(host))
        cluster.run(for: .milliseconds(2))
      }
    }
    #expect(datagrams < 220 + size / 3)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.deaths == 0)
  }

  @Test func `when a tenth is killed, each node spends a few datagrams on each death`() throws {
    var cluster = Self.crowd()
    let (seconds, datagrams) = try Self.recover(&cluster, from: "a tenth is killed") { cluster in
      for host in stride(from: 1, to: size, by: 10) { cluster.perform(.crash(host)) }
    }
    #expect(seconds < 0.65 + 0.003 * Double(size))
    #expect(datagrams < 7 * size / 10)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.deaths == 0)
  }

  @Test func `a member that is slow for a while is not buried`() throws {
    var cluster = acquainted(size, Experiment(hosts: size).settings, quiet: .seconds(6))
    _ = try Self.recover(&cluster, from: "one is slow") { cluster in
      cluster.perform(.share(FaultID(2), CPUModel(cores: 1, perDatagram: .milliseconds(2)), among: [4]))
      cluster.perform(.pause(4))
      cluster.run(for: .seconds(1))
      cluster.perform(.resume(4))
      cluster.run(for: .seconds(3))
    }
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.deaths < size / 10)
  }

  @Test func `half are stopped for five seconds, and come back`() throws {
    var cluster = Self.crowd()
    let (_, datagrams) = try Self.recover(&cluster, from: "half are stopped") { cluster in
      for host in stride(from: 0, to: size, by: 2) { cluster.perform(.pause(host)) }
      cluster.run(for: .seconds(5))
      for host in stride(from: 0, to: size, by: 2) { cluster.perform(.resume(host)) }
    }
    #expect(datagrams < 4 * size)
  }

  @Test func `a partition heals`() throws {
    var cluster = Self.crowd()
    _ = try Self.recover(&cluster, from: "a partition heals") { cluster in
      cluster.perform(.impair(FaultID(2), Impairment.partition([Array(0..<size / 2), Array(size / 2..<size)])))
      cluster.run(for: .seconds(20))
      let listed = cluster.activeMembers(of: 0)
      #expect(listed == size / 2)
      cluster.perform(.end(FaultID(2)))
    }
  }

  /// The check of the rule: this is how nodes behaved before there were witnesses.
  @Test func `if all press a suspect, they break the rule about load`() {
    var settings = Experiment(hosts: 500).settings
    settings.smallCluster = 500
    var cluster = acquainted(500, settings, quiet: .seconds(6))
    cluster.perform(.pause(4))
    cluster.run(for: .seconds(3))
    let broken = cluster.violation?.rule
    #expect(broken == .loadIsBounded)
  }

  @Test func `a node that is behind drops what is old, and responds to the newest`() throws {
    var cluster = acquainted(50, Experiment(hosts: 50).settings)
    cluster.perform(.pause(4))
    cluster.run(for: .seconds(4))
    let before = cluster.hosts[4].sent.datagrams
    cluster.perform(.resume(4))
    let (dropped, sent) = (cluster.status(of: 4).counters.dropCount(.stale), cluster.hosts[4].sent.datagrams - before)
    #expect(dropped > 150 && sent < dropped / 3, "\(dropped) dropped, \(sent) sent")
    cluster.settle(within: .milliseconds(500))
    try cluster.check()
  }

  @Test func `a far member that is killed is known to all within four round trips`() throws {
    var far = NetworkConditions.lan
    far.delay = .milliseconds(150)
    let deaths = try (1...9).map { (seed: UInt64) in
      var cluster = acquainted(6, Experiment(hosts: 6).settings, far, seed: seed, quiet: .seconds(60))
      cluster.perform(.crash(3))
      cluster.run(for: .milliseconds(1200))
      try cluster.check()
      return cluster.membershipLog.trueDeaths
    }
    // A node whose notify is delivered after the kill gives up its evidence, and takes longer.
    #expect(deaths.reduce(0, +) >= 43, "\(deaths)")
  }
}
