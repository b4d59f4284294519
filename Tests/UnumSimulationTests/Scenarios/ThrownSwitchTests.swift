// Forced writes as operators make them: on many hosts at once, with wrong clocks, and after a power cut.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct ThrownSwitchTests {
  private func cluster(of hosts: Int, hasDisks: Bool = false) -> Cluster {
    var cluster = Cluster(seed: 1)
    var settings = Settings()
    settings.size = hosts
    for host in 0..<hosts {
      cluster.addHost(seeds: [[0], [1], [2]], settings: settings)
      if hasDisks { cluster.addDisk(to: host) }
    }
    for host in 0..<hosts { cluster.perform(.start(host)) }
    cluster.run(for: .seconds(8))
    return cluster
  }

  @Test(arguments: [3, 20], [false, true])
  func `hosts that force one value at once all succeed, and none warns`(hosts: Int, hasDisks: Bool) {
    var cluster = cluster(of: hosts, hasDisks: hasDisks)
    var generator = Generator(seed: 2)
    let changes: [Write.Change] = [.set(1), .set(0), .setTimed(1, for: .seconds(60), then: nil)]
    let rounds = 24
    for round in 0..<rounds {
      for host in 0..<hosts {
        cluster.forceAndAwaitAll(changes[round % 3], on: host)
        cluster.run(for: .microseconds(generator.below([1, 200, 1000, 5000][round % 4])))
      }
      cluster.run(for: .milliseconds(600))
    }
    #expect(cluster.violation == nil)
    #expect(cluster.confirmedWaits == rounds * hosts)
    #expect(cluster.reportedLosses == (0, 0))
  }

  @Test func `receipts and reports stay true when forced writes meet faults`() async {
    let kinds: [FaultKind] = [
      .forcedWrites, .timedWrites, .writes, .copies, .notifies, .partition, .reordering, .slowDisk, .restartOfAll,
    ]
    let violations = await Parallel.map(Array(1...100 as ClosedRange<UInt64>)) { seed in
      var trial = Trial(seed: seed, hosts: 4, kinds: kinds, faults: .seconds(15))
      trial.settings.size = 4
      trial.disks = Array(0..<Int(seed % 5))
      return trial.run().violation.map { "seed \(seed): \($0)" }
    }
    #expect(violations.compactMap { $0 } == [])
  }

  @Test(arguments: [-120, 0, 120]) func `the loser of two forced writes warns, whatever the clocks say`(error: Int) {
    var cluster = cluster(of: 3)
    cluster.perform(.turnClock(2, by: .seconds(error)))
    cluster.perform(.impair(FaultID(1), Impairment.partition([[0, 1], [2]])))
    for host in [2, 0] {
      cluster.perform(.write(host, .set(Int64(host)), isForced: true))
      cluster.run(for: .seconds(5))
    }
    cluster.perform(.end(FaultID(1)))
    cluster.settle(within: .seconds(60))
    let loser = error > 0 ? 0 : 2
    #expect(cluster.violation == nil)
    #expect(cluster.losses(of: loser) == 1)
    #expect(cluster.status(of: loser).overwrittenWrites == 1)
    #expect(cluster.reportedLosses == (1, 0))
  }

  @Test(arguments: [false, true]) func `the only host that is back takes a forced write`(hasDisks: Bool) {
    var cluster = cluster(of: 3, hasDisks: hasDisks)
    cluster.perform(.set(1, 7))
    cluster.run(for: .seconds(1))
    for host in 0..<3 { cluster.perform(.crash(host)) }
    cluster.perform(.start(0))
    cluster.perform(.write(0, .set(1), isForced: true))
    cluster.run(for: .seconds(4))
    #expect(cluster.stamp(of: 0).value == 1)
    #expect(cluster.status(of: 0).state.isCutOff)
    for host in 1..<3 { cluster.perform(.start(host)) }
    cluster.settle(within: .seconds(30))
    #expect(cluster.violation == nil)
    #expect(cluster.stamp(of: 2).value == 1)
  }
}
