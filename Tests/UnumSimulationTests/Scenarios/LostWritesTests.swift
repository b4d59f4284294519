// Lost writes in whole clusters: what nodes say, compared with what happened.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct LostWritesTests {
  /// Writes on both sides of a partition, and waits until it has healed.
  private static func part(_ hosts: Int, seed: UInt64, writes: ClosedRange<Int>) -> Cluster {
    var cluster = Cluster(seed: seed)
    var generator = Generator(seed: seed)
    for _ in 0..<hosts { cluster.addHost(seeds: [[0]]) }
    for host in 0..<hosts { cluster.perform(.start(host)) }
    cluster.settle(within: .seconds(60))
    cluster.run(for: .seconds(3))
    cluster.perform(.set(generator.below(hosts), 0))
    cluster.run(for: .milliseconds(50))
    cluster.run(for: .seconds(20))
    let cut = 1 + generator.below(hosts - 1)
    let sides = [Array(0..<cut), Array(cut..<hosts)]
    cluster.perform(.impair(FaultID(1), Impairment.partition(sides)))
    let counts = sides.map { _ in writes.lowerBound + generator.below(writes.count) }
    for (side, count) in zip(sides, counts) {
      for number in 0..<count {
        cluster.perform(.set(side[generator.below(side.count)], Int64(generator.below(1_000)) * 100 + Int64(number)))
        cluster.run(for: .milliseconds(generator.below(100)))
      }
    }
    cluster.run(for: .seconds(generator.below(5)))
    cluster.perform(.end(FaultID(1)))
    cluster.settle(within: .seconds(120))
    cluster.run(for: .seconds(15))
    return cluster
  }

  @Test func `in a partition with up to eight writes a side all losses are known, and no other`() async {
    let cases = (2...7).flatMap { hosts in (1...40 as ClosedRange<UInt64>).map { (hosts, $0) } }
    let found = await Parallel.map(cases) { hosts, seed in
      let cluster = Self.part(hosts, seed: seed, writes: 1...8)
      let (reported, unknown) = cluster.reportedLosses
      let real = cluster.running.compactMap { cluster.losses(of: $0) }
      let hasCollision = real.count < hosts
      let lost = real.reduce(0) { $0 + $1 }
      let isRight = hasCollision || (lost == reported && unknown == 0)
      return (
        reported,
        isRight && cluster.violation == nil
          ? nil
          : "n = \(hosts), seed \(seed): \(lost) lost, \(reported) reported, \(unknown) unknown, "
            + String(describing: cluster.violation)
      )
    }
    print("\(cases.count) partitions with up to eight writes a side: \(found.reduce(0) { $0 + $1.0 }) lost, all known")
    #expect(found.compactMap(\.1).isEmpty)
    #expect(found.count { $0.0 > 0 } > cases.count * 9 / 10)
  }

  @Test(arguments: [(5, 3000.0, 0.0), (5, 500, 0.2), (20, 1000, 0.05)])
  func `every loss is counted in a stream whose branches overtake each other`(hosts: Int, rate: Double, loss: Double)
    throws
  {
    var conditions = NetworkConditions.lan
    conditions.loss = loss
    let found = try Experiment(hosts: hosts, conditions: conditions).stream(3000, perSecond: rate)
    #expect(found.overwritten > 0 && found.lost <= found.overwritten + found.unknown, "\(found)")
  }
}
