// Situations that could split a cluster permanently: a seed restarts, a node's address changes, the only link between
// two nodes leaves, or a firewall passes only TCP.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct PermanentSplitTests {
  /// A converged cluster that holds the value 7. `seeds` has each host's seed list.
  private func clusterWithValue(randomSeed: UInt64, seeds: [[[Int]]], down: [Int] = []) throws -> Cluster {
    var cluster = Cluster(ClusterConfiguration(seed: randomSeed, seeds: seeds))
    for host in down { cluster.perform(.crash(host)) }
    cluster.run(for: .seconds(4))
    // A new cluster with a seed that is down takes only a forced write.
    cluster.perform(.write(seeds.count - 1, Write(.set(7), isForced: !down.isEmpty)))
    cluster.settle(within: .seconds(30))
    cluster.run(for: .seconds(1))
    try cluster.check()
    return cluster
  }

  @Test(arguments: [4, 20], [true, false])
  func `a seed that restarts learns the value before it writes, though the other seeds are down`(
    hosts: Int, seedHasOwnSeeds: Bool
  ) throws {
    var seeds: [[[Int]]] = Array(repeating: .hosts(0, 1, 2), count: hosts)
    if !seedHasOwnSeeds { seeds[0] = [] }
    var cluster = try clusterWithValue(randomSeed: 1, seeds: seeds, down: [1, 2])

    for restart in 1...20 {
      let previous = cluster.stamp(of: hosts - 1).value
      cluster.perform(.leave(0))
      // Vary the downtime, so that the restart meets the others' timers in different phases.
      cluster.run(for: .milliseconds(1100 + 137 * restart))
      cluster.perform(.start(0))
      // The timer ends in the value that the seed held when it wrote.
      cluster.perform(.write(0, Write(.setTimed(0, for: .seconds(60), then: nil))))
      cluster.run(for: .seconds(4))
      #expect(cluster.stamp(of: hosts - 1).timer?.then == previous)
      cluster.write(Int64(restart), on: 0)
      cluster.run(for: .milliseconds(100))
    }
    try cluster.check()
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `a node whose address changes dies once, accuses nobody, and rejoins with its write`(seed: UInt64) throws {
    var cluster = try clusterWithValue(randomSeed: seed, seeds: [.hosts(1), .hosts(0), .hosts(0), .hosts(0)])
    let oldAddress = cluster.hosts[3].address
    let changesBefore = cluster.membershipLog.changes.count

    // Host 3 gets a new address, but its node goes on advertising the old one.
    cluster.perform(.renumber(3))
    cluster.run(for: .seconds(60))
    let changes = cluster.membershipLog.changes[changesBefore...].filter { $0.observer != 3 }
    #expect(changes.allSatisfy { $0.address == oldAddress })
    #expect(changes.count { $0.to == .dead } == 3, "each of the others declares it dead once")
    #expect(!changes.contains { $0.to == .alive })

    // By now the node knows that it is unreachable, so it refuses a write.
    cluster.write(8, on: 3)
    #expect(cluster.stamp(of: 3).value == 7)

    // Once it has detected its new address, it accepts writes again.
    cluster.perform(.detect(3))
    cluster.write(9, on: 3)
    try cluster.requireConvergence(within: .seconds(2))
    #expect(cluster.distinctValues == [9])
  }

  @Test func `two nodes that knew each other only through a third meet after it has gone`() throws {
    // Host 1 joins host 0, and host 2 joins host 1. Only host 1 reaches both others.
    var cluster = Cluster(ClusterConfiguration(seed: 1, seeds: [[], .hosts(0), .hosts(1)]))
    cluster.partition([0], [2])
    cluster.run(for: .seconds(10))
    try #require(cluster.activeMembers(of: 0) == 3)
    try #require(cluster.activeMembers(of: 2) == 3)
    cluster.perform(.leave(1))
    cluster.run(for: .seconds(60))
    try #require(cluster.activeMembers(of: 0) == 1)
    try #require(cluster.activeMembers(of: 2) == 1)

    cluster.heal()

    try cluster.requireConvergence(within: .seconds(10))
  }

  private static let threeSingleHosts = [[0], [1], [2]]
  private static let twoHalves = [[0, 1, 2], [3, 4, 5]]

  /// Nodes forget dead members after an hour, so one case waits for longer than that.
  @Test(arguments: [threeSingleHosts, twoHalves], [20, 4000])
  func `writes cross a firewall that passes only TCP, however long it has stood`(sides: [[Int]], seconds: Int) throws {
    let hosts = sides.joined().count
    var cluster = try clusterWithValue(randomSeed: 1, seeds: Array(repeating: .hosts(0, 1), count: hosts))
    cluster.impair(Impairment.partition(sides, sparesHTTP: true))
    cluster.run(for: .seconds(seconds))
    try #require(cluster.activeMembers(of: 0) == sides[0].count)

    cluster.write(8, on: 0)
    cluster.run(for: .seconds(20))

    #expect(cluster.values.allSatisfy { $0 == 8 })
    try cluster.check()
  }
}
