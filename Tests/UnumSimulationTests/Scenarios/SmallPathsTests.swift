// Clusters on paths that silently drop large datagrams, everywhere or between two halves. They converge almost as fast
// as other clusters.
//
// Unum needs paths that pass 548 bytes. With IPv4 and UDP headers that makes 576, which every host must accept.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct SmallPathsTests {
  /// Starts all hosts at once, on paths that drop datagrams above `size` bytes.
  private static func cluster(hosts: Int, droppingAbove size: Int, isEverywhere: Bool, seed: UInt64) -> Cluster {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(hosts, settings: .withoutReports)
    if isEverywhere {
      let all = Array(0..<hosts)
      cluster.impair([Impairment(from: all, to: all, above: size)])
    } else {
      let left = Array(0..<hosts / 2)
      let right = Array(hosts / 2..<hosts)
      cluster.impair([Impairment(from: left, to: right, above: size), Impairment(from: right, to: left, above: size)])
    }
    return cluster
  }

  @Test(arguments: [548, 600, 1100], [true, false])
  func `fifty nodes that start at once find each other within ten seconds`(size: Int, isEverywhere: Bool) throws {
    var seconds = Distribution()
    for seed in randomSeeds(quick: 2, full: 20) {
      var cluster = Self.cluster(hosts: 50, droppingAbove: size, isEverywhere: isEverywhere, seed: seed)
      let time = try cluster.requireConvergence(within: .seconds(60))
      seconds.add(time.inSeconds)
    }

    print("join of 50, nothing above \(size) bytes, \(isEverywhere ? "everywhere" : "between halves"): \(seconds)")
    #expect(seconds.maximum < 10)
  }

  @Test(arguments: [true, false])
  func `a partition of forty nodes heals, and nobody is accused for the size of a datagram`(isEverywhere: Bool) throws {
    var seconds = Distribution()
    for seed in randomSeeds(quick: 1, full: 10) {
      var cluster = Self.cluster(hosts: 40, droppingAbove: 548, isEverywhere: isEverywhere, seed: seed)
      cluster.settle(within: .seconds(60))
      // The size limit is fault 1, and stays when the partition ends.
      cluster.perform(.impair(FaultID(2), Impairment.partition([Array(0..<20), Array(20..<40)])))
      cluster.run(for: .seconds(20))

      cluster.perform(.end(FaultID(2)))
      let time = try cluster.requireConvergence(within: .seconds(60))
      seconds.add(time.inSeconds)

      let suspicionsBefore = cluster.membershipLog.falseAlarms.suspicions
      cluster.run(for: .seconds(30))
      #expect(cluster.membershipLog.falseAlarms.suspicions == suspicionsBefore)
      try cluster.check()
    }

    print("heal of 40, nothing above 548 bytes, \(isEverywhere ? "everywhere" : "between halves"): \(seconds)")
    #expect(seconds.maximum < 10)
  }
}
