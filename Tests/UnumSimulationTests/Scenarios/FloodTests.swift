// A flood does no lasting harm. Newcomers join and partitions heal while every node gets three thousand datagrams a
// second, whatever their source address.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct FloodTests {
  private static let floods = [
    Flood(.one, .short),
    Flood(.some(10), .short),
    Flood(.many, .short),
    Flood(.neighbour(of: 5), .short),
    Flood(.one, .introductions),
    Flood(.some(10), .introductions),
    Flood(.some(1000), .introductions),
    Flood(.many, .introductions),
    Flood(.neighbour(of: 5), .introductions),
    Flood(.impostor(of: 5), .introductions),
    Flood(.anyHost, .introductions),
    Flood(.some(1000), .anything),
    Flood(.anyHost, .anything),
  ]

  private func expectOneCluster(_ cluster: inout Cluster, within bound: Duration, label: String) {
    let time = cluster.expectAllAcquainted(within: bound)
    print("\(label): one after \(time.inSeconds) s")
  }

  /// Four newcomers know one of five nodes, and a flood hits all nine.
  @Test(arguments: floods)
  func `newcomers join while all are flooded`(flood: Flood) {
    var cluster = Cluster(seed: 1)
    cluster.addHosts(9)
    cluster.startProcesses(on: 0..<5)
    cluster.settle(within: .seconds(30))
    cluster.floodAllHosts(with: flood)
    cluster.run(for: .seconds(2))

    cluster.startProcesses(on: 5..<9)

    expectOneCluster(&cluster, within: .seconds(15), label: "join, \(flood.content) by \(flood.source)")
  }

  /// Three nodes on each side, all flooded, and no seed leads to the other side.
  @Test(arguments: floods)
  func `halves heal while all are flooded`(flood: Flood) {
    var cluster = Cluster(seed: 2)
    cluster.startHosts(6)
    cluster.settle(within: .seconds(30))
    cluster.partition([0, 1, 2], [3, 4, 5])
    cluster.run(for: .seconds(20))
    #expect(cluster.hosts.indices.allSatisfy { cluster.activeMembers(of: $0) == 3 })
    cluster.floodAllHosts(with: flood)
    cluster.run(for: .seconds(2))

    cluster.heal()

    expectOneCluster(&cluster, within: .seconds(10), label: "heal, \(flood.content) by \(flood.source)")
  }

  @Test(arguments: floods)
  func `a flood makes a node send only a bounded amount of extra traffic`(flood: Flood) {
    var cluster = Cluster(seed: 3)
    cluster.startHosts(6)
    cluster.settle(within: .seconds(30))
    cluster.run(for: .seconds(5))
    let seconds = 3
    let quiet = cluster.measureTraffic(of: 0, for: .seconds(seconds))

    cluster.perform(.flood(FaultID(1), 0, flood))
    let flooded = cluster.measureTraffic(of: 0, for: .seconds(seconds))

    let datagrams = (flooded.datagrams - quiet.datagrams) / seconds
    let bytes = (flooded.bytes - quiet.bytes) / seconds
    print("\(flood.content) by \(flood.source) draw \(datagrams) datagrams and \(bytes) bytes a second")
    #expect(cluster.violation == nil)
    switch flood.source {
    case .impostor, .anyHost:
      // The source is a member's address, so the node responds, with no more bytes than it received.
      let requestSize = flood.content == .short ? 95 : Wire.introductionSize
      #expect(bytes < flood.perSecond * requestSize)
    case .one, .some, .many, .neighbour:
      // Each second, a hundred sources get a response and two pings, and the others a challenge. The initial burst adds
      // a third. In all, that is less than half of the bytes received.
      #expect(datagrams < 3600)
      #expect(bytes < 650_000)
    }
  }
}

extension Cluster {
  fileprivate mutating func floodAllHosts(with flood: Flood) {
    for host in hosts.indices {
      var flood = flood
      // Do not flood a host from its own address.
      if flood.source == .impostor(of: host) { flood.source = .impostor(of: host - 1) }
      perform(.flood(FaultID(1000 + host), host, flood))
    }
  }

  /// Runs for this long, and counts what a host sends meanwhile.
  fileprivate mutating func measureTraffic(of host: Int, for duration: Duration) -> Traffic {
    let before = hosts[host].sent
    run(for: duration)
    return hosts[host].sent - before
  }
}
