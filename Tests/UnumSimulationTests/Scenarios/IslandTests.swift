// Situations in which a part of a cluster could go its own way for good: a seed that restarts, a node whose address
// changes, a go-between that ends, and a firewall that passes only TCP.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct IslandTests {
  /// A cluster whose hosts have these seeds, after it has come together and 7 was written on the last one.
  private func written(seed: UInt64, seeds: [[[Int]]], down: [Int] = []) throws -> Cluster {
    var cluster = Cluster(ClusterConfiguration(seed: seed, seeds: seeds))
    for host in down { cluster.perform(.crash(host)) }
    cluster.settle(within: .seconds(30))
    cluster.run(for: .seconds(4))
    for _ in 0..<3 { cluster.perform(.set(seeds.count - 1, 7)) }
    cluster.run(for: .seconds(1))
    try cluster.check()
    return cluster
  }

  @Test(arguments: [4, 20], [true, false])
  func `a seed that restarts hears the value before it writes, though the other seeds are down`(
    hosts: Int, hasSeeds: Bool
  ) throws {
    let seeds = (0..<hosts).map { $0 == 0 && !hasSeeds ? [] : [[0], [1], [2]] }
    var cluster = try written(seed: 1, seeds: seeds, down: [1, 2])
    for restart in 1...20 {
      cluster.perform(.leave(0))
      cluster.run(for: .milliseconds(1100 + 137 * restart))
      cluster.perform(.start(0))
      cluster.perform(.set(0, Int64(-restart)))
      cluster.run(for: .seconds(4))
      #expect(cluster.stamp(of: hosts - 1) == Stamp(generation: UInt64(3 + restart), value: Int64(-restart)))
    }
    try cluster.check()
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `a node that loses its address dies once, accuses nobody, and moves with what it has written`(seed: UInt64)
    throws
  {
    var cluster = try written(seed: seed, seeds: [[[1]], [[0]], [[0]], [[0]]])
    let (old, known) = (cluster.hosts[3].address, cluster.membershipLog.changes.count)
    cluster.perform(.renumber(3))
    cluster.run(for: .seconds(60))
    let changes = cluster.membershipLog.changes[known...].filter { $0.observer != 3 }
    #expect(changes.allSatisfy { $0.address == old })
    #expect(changes.count { $0.to == .dead } == 3)
    #expect(!changes.contains { $0.to == .alive })
    // It knows by now, so it refuses this.
    cluster.perform(.set(3, 8))
    #expect(cluster.stamp(of: 3).value == 7)
    cluster.perform(.detect(3))
    cluster.perform(.set(3, 9))
    let settling = cluster.settle(within: .seconds(2))
    #expect(settling != nil)
    #expect(cluster.stamp(of: 0) == Stamp(generation: 4, value: 9))
  }

  @Test func `two nodes that knew each other only through a third meet after it has gone`() throws {
    var cluster = Cluster(ClusterConfiguration(seed: 1, seeds: [[], [[0]], [[1]]]))
    cluster.perform(.impair(FaultID(1), Impairment.partition([[0], [2]])))
    cluster.run(for: .seconds(10))
    try #require(cluster.activeMembers(of: 0) == 3 && cluster.activeMembers(of: 2) == 3)
    cluster.perform(.leave(1))
    cluster.run(for: .seconds(60))
    try #require(cluster.activeMembers(of: 0) == 1 && cluster.activeMembers(of: 2) == 1)
    cluster.perform(.end(FaultID(1)))
    let settling = cluster.settle(within: .seconds(10))
    #expect(settling != nil)
  }

  @Test(arguments: [[[0], [1], [2]], [[0, 1, 2], [3, 4, 5]]], [20, 4000])
  func `writes cross a firewall that passes only TCP, however long it has stood`(sides: [[Int]], seconds: Int) throws {
    let hosts = sides.joined().count
    var cluster = try written(seed: 1, seeds: Array(repeating: [[0], [1]], count: hosts))
    cluster.perform(.impair(FaultID(1), Impairment.partition(sides, sparesHTTP: true)))
    cluster.run(for: .seconds(seconds))
    try #require(cluster.activeMembers(of: 0) == sides[0].count)
    cluster.perform(.set(0, 8))
    cluster.run(for: .seconds(20))
    #expect((0..<hosts).allSatisfy { cluster.stamp(of: $0).value == 8 })
    try cluster.check()
  }
}
