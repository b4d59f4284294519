// Compares the lost writes that nodes report with the writes that were really lost.
//
// A write is lost if a concurrent write replaces it. Its node counts it as `overwritten`, or as `unknown` if it cannot
// tell. A stamp carries the hashes of eight earlier writes, so nodes can tell with up to eight writes a side.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct LostWritesTests {
  /// Makes one to eight writes on each side of a random partition, and waits until the partition has healed.
  private static func clusterAfterPartition(hosts: Int, seed: UInt64) -> Cluster {
    var cluster = Cluster(seed: seed)
    var generator = Generator(seed: seed)
    for _ in 0..<hosts { cluster.addHost(seeds: .hosts(0)) }
    cluster.startProcesses(on: 0..<hosts)
    cluster.settle(within: .seconds(60))
    cluster.run(for: .seconds(3))
    cluster.write(0, on: generator.below(hosts))
    cluster.run(for: .milliseconds(20_050))

    let cut = 1 + generator.below(hosts - 1)
    let sides = [Array(0..<cut), Array(cut..<hosts)]
    cluster.impair(Impairment.partition(sides))
    let writeCounts = sides.map { _ in 1 + generator.below(8) }
    for (side, count) in zip(sides, writeCounts) {
      for number in 0..<count {
        let writer = generator.pick(side)
        // The last digits keep the values of one side distinct.
        let value = generator.below(1_000) * 100 + number
        cluster.write(Int64(value), on: writer)
        cluster.run(for: .milliseconds(generator.below(100)))
      }
    }
    cluster.run(for: .seconds(generator.below(5)))

    cluster.heal()
    cluster.settle(within: .seconds(120))
    cluster.run(for: .seconds(15))
    return cluster
  }

  /// Checks that the nodes report exactly the writes that one partition loses. Returns how many they report.
  private static func checkReportedLosses(hosts: Int, seed: UInt64) -> Int {
    let cluster = clusterAfterPartition(hosts: hosts, seed: seed)

    let label: Comment = "n = \(hosts), seed \(seed)"
    #expect(cluster.violation == nil, label)
    let reported = cluster.reportedLosses
    let realLosses = cluster.running.compactMap { cluster.losses(of: $0) }
    // If two writes share a hash, nodes may miscount, and `losses(of:)` returns nil.
    let hasHashCollision = realLosses.count < hosts
    if !hasHashCollision {
      #expect(reported.overwritten == realLosses.reduce(0, +), label)
      #expect(reported.unknown == 0, label)
    }
    return reported.overwritten
  }

  @Test func `after a partition with up to eight writes a side, nodes report exactly the lost writes`() async {
    let seeds: [UInt64] = Array(1...40)
    var lossCounts: [Int] = []
    for hosts in 2...7 {
      lossCounts += await Parallel.map(seeds) { Self.checkReportedLosses(hosts: hosts, seed: $0) }
    }

    let partitions = lossCounts.count
    print("\(partitions) partitions with up to eight writes a side: \(lossCounts.reduce(0, +)) lost, all known")
    let partitionsWithLosses = lossCounts.count { $0 > 0 }
    #expect(partitionsWithLosses > partitions * 9 / 10)
  }

  @Test(arguments: [
    (hosts: 5, rate: 3000.0, loss: 0.0),
    (hosts: 5, rate: 500, loss: 0.2),
    (hosts: 20, rate: 1000, loss: 0.05),
  ])
  func `every lost write is counted in a stream of concurrent writes`(hosts: Int, rate: Double, loss: Double) throws {
    let result = try Experiment(hosts: hosts, conditions: .lan(loss: loss)).stream(3000, perSecond: rate)

    #expect(result.overwritten > 0)
    #expect(result.lost <= result.overwritten + result.unknown, "\(result)")
  }
}
