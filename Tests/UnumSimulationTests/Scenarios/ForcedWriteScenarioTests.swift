// Forced writes as operators make them: amid faults, with wrong clocks, and after a power cut.
//
// A forced write takes its generation from the wall clock, so that it wins over earlier writes that its node has not
// seen. A node "warns" by counting a write of its own as overwritten, or its fate as unknown.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct ForcedWriteScenarioTests {
  private func cluster(of hosts: Int, hasDisks: Bool = false) -> Cluster {
    var cluster = Cluster(seed: 1)
    var settings = Settings()
    settings.size = hosts
    for host in 0..<hosts {
      cluster.addHost(seeds: .hosts(0, 1, 2), settings: settings)
      if hasDisks { cluster.addDisk(to: host) }
    }
    cluster.startProcesses(on: 0..<hosts)
    cluster.run(for: .seconds(8))
    return cluster
  }

  @Test func `receipts and reports stay true when forced writes meet faults`() async {
    let kinds: [FaultKind] = [
      .forcedWrites, .timedWrites, .writes, .copies, .notifies, .partition, .reordering, .slowDisk, .restartOfAll,
      .splitWrites, .splitForcedWrites,
    ]
    let seeds: [UInt64] = Array(1...100)

    let violations = await Parallel.map(seeds) { seed in
      var trial = Trial(seed: seed, hosts: 4, kinds: kinds, faults: .seconds(15))
      trial.settings.size = 4
      trial.writesSwitch = seed.isMultiple(of: 2)
      let diskCount = Int(seed % 5)  // From no host to all four.
      trial.disks = Array(0..<diskCount)
      return trial.run().violation
    }

    for (seed, violation) in zip(seeds, violations) { #expect(violation == nil, "seed \(seed)") }
  }

  /// Host 2 writes first, so it loses unless its clock is ahead.
  @Test(arguments: [(secondsAhead: -120, loser: 2), (secondsAhead: 0, loser: 2), (secondsAhead: 120, loser: 0)])
  func `the loser of two forced writes warns, whatever the clocks say`(secondsAhead: Int, loser: Int) {
    var cluster = cluster(of: 3)
    cluster.perform(.turnClock(2, by: .seconds(secondsAhead)))
    cluster.partition([0, 1], [2])

    for host in [2, 0] {
      cluster.perform(.write(host, .set(Int64(host)), isForced: true))
      cluster.run(for: .seconds(5))
    }
    cluster.heal()
    cluster.settle(within: .seconds(60))

    #expect(cluster.violation == nil)
    #expect(cluster.losses(of: loser) == 1)
    #expect(cluster.status(of: loser).overwrittenWrites == 1)
    #expect(cluster.reportedLosses.overwritten == 1)
    #expect(cluster.reportedLosses.unknown == 0)
  }

  @Test(arguments: [false, true])
  func `after a power cut, the first host that is back accepts a forced write`(hasDisks: Bool) {
    var cluster = cluster(of: 3, hasDisks: hasDisks)
    cluster.write(7, on: 1)
    cluster.run(for: .seconds(1))
    for host in 0..<3 { cluster.perform(.crash(host)) }

    cluster.perform(.start(0))
    cluster.perform(.write(0, .set(1), isForced: true))
    cluster.run(for: .seconds(4))
    #expect(cluster.stamp(of: 0).value == 1)
    #expect(cluster.status(of: 0).state.isCutOff)

    cluster.startProcesses(on: 1..<3)
    cluster.settle(within: .seconds(30))
    #expect(cluster.violation == nil)
    #expect(cluster.stamp(of: 2).value == 1)
  }
}
