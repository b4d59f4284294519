// Forced writes as operators make them: amid faults, and after a power cut. Such a write does not wait for a majority.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct ForcedWriteScenarioTests {
  @Test func `receipts and reports stay true when forced writes meet faults`() async {
    let kinds: [FaultKind] = [
      .forcedWrites, .timedWrites, .writes, .copies, .notifies, .partition, .reordering, .slowDisk, .restartOfAll,
      .splitWrites,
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

  @Test(arguments: [false, true])
  func `after a power cut, the first host that is back accepts a forced write`(hasDisks: Bool) {
    var cluster = Cluster.sized(hosts: 3, hasDisks: hasDisks)
    cluster.write(7, on: 1)
    cluster.run(for: .seconds(1))
    for host in 0..<3 { cluster.perform(.crash(host)) }

    cluster.perform(.start(0))
    cluster.perform(.write(0, Write(.set(1), isForced: true)))
    cluster.run(for: .seconds(4))
    #expect(cluster.stamp(of: 0).value == 1)
    #expect(cluster.status(of: 0).state.isCutOff)

    cluster.startProcesses(on: 1..<3)
    cluster.settle(within: .seconds(30))
    #expect(cluster.violation == nil)
    #expect(cluster.stamp(of: 2).value == 1)
  }
}
