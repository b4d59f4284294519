// A flood does no lasting harm. Newcomers join and partitions heal while every node gets three thousand datagrams a
// second, whatever their source address.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct FloodTests {
  /// The host whose address some floods forge. In the first test, it is the first newcomer.
  private static let spoofedHost = 5

  /// A flood has a source and a content. The source is one, some or many addresses outside the cluster, or a host's IP
  /// address with another port (`neighbour`), or a host's exact address (`impostor`, `anyHost`). The content is short
  /// datagrams, full-length joins (`introductions`), or short datagrams mixed with pulls (`anything`).
  private static let floods = [
    Flood(.one, .short),
    Flood(.some(10), .short),
    Flood(.many, .short),
    Flood(.neighbour(of: spoofedHost), .short),
    Flood(.one, .introductions),
    Flood(.some(10), .introductions),
    Flood(.some(1000), .introductions),
    Flood(.many, .introductions),
    Flood(.neighbour(of: spoofedHost), .introductions),
    Flood(.impostor(of: spoofedHost), .introductions),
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
    let floodedHost = 0
    let seconds = 3
    let quiet = cluster.measureTraffic(of: floodedHost, for: .seconds(seconds))

    cluster.perform(.flood(FaultID(1), floodedHost, flood))
    let flooded = cluster.measureTraffic(of: floodedHost, for: .seconds(seconds))

    let datagrams = (flooded.datagrams - quiet.datagrams) / seconds
    let bytes = (flooded.bytes - quiet.bytes) / seconds
    print("\(flood.content) by \(flood.source) draw \(datagrams) datagrams and \(bytes) bytes a second")
    #expect(cluster.violation == nil)
    switch flood.source {
    case .impostor, .anyHost:
      // The source is a member's address, so the node responds, with no more bytes than it received.
      let shortDatagramSize = 95
      let requestSize = flood.content == .short ? shortDatagramSize : Wire.introductionSize
      #expect(bytes < flood.perSecond * requestSize)
    case .one, .some, .many, .neighbour:
      // At most, each datagram of the flood draws one challenge to prove its address. About a hundred a second pass the
      // rate limit instead, and draw a response and two pings.
      let pingAllowance = 600
      #expect(datagrams < flood.perSecond + pingAllowance)
      // A flood of full-length joins brings 1.5 MB a second. The node sends less than half of that.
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
      // Each flood needs its own ID, distinct from that of a partition.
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
