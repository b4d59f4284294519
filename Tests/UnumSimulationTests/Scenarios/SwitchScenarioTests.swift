// A switch has two values, so different writes often have one stamp or one value. Nodes must not mistake them for each
// other. A node "warns" by counting a write of its own as overwritten, or its fate as unknown.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct SwitchScenarioTests {
  /// The default timeout of a wait. It allows for several slow syncs in a row.
  private static let roundTime: Duration = .seconds(2)

  private func cluster(of hosts: Int, hasDisks: Bool, seed: UInt64 = 1) -> Cluster {
    var cluster = Cluster(seed: seed)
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

  /// The seed decides which twin has the greater tag. A forced write loses only because its host's clock is slow.
  @Test(arguments: [false, true], 1...4 as ClosedRange<UInt64>)
  func `a wait fails if the other side of a partition had turned the switch on and off`(isForced: Bool, seed: UInt64) {
    var cluster = cluster(of: 3, hasDisks: seed.isMultiple(of: 2), seed: seed)
    cluster.perform(.turnClock(2, by: .seconds(-120)))
    cluster.partition([0, 1], [2])
    for value: Int64 in [1, 0] {
      cluster.perform(.write(0, .set(value), isForced: isForced))
      cluster.run(for: .seconds(2))
    }

    cluster.perform(.write(2, .set(1), isForced: isForced, wait: ClientWait(.all, within: .seconds(40))))
    cluster.run(for: .seconds(1))
    cluster.heal()
    cluster.settle(within: .seconds(60))

    #expect(cluster.violation == nil)
    #expect(cluster.values == [0, 0, 0])
    // A lineage names only the last forced ancestor, so the node cannot tell what came before that.
    #expect(cluster.lastReceipt?.outcome == (isForced ? .unknown : .overwritten))
    #expect(cluster.reportedLosses.overwritten + cluster.reportedLosses.unknown == 1)
  }

  @Test(arguments: [(hosts: 3, hasDisks: false), (3, true), (20, false), (20, true)], [false, true])
  func `hosts that write one value at once all succeed, and none warns`(
    setUp: (hosts: Int, hasDisks: Bool), isForced: Bool
  ) {
    var cluster = cluster(of: setUp.hosts, hasDisks: setUp.hasDisks)
    var generator = Generator(seed: 2)
    let changes: [Write.Change] = [.set(1), .set(0), .setTimed(1, for: .seconds(60), then: nil)]
    let maximumGapsInMicroseconds = [1, 200, 1000, 5000]
    let rounds = 24

    for round in 0..<rounds {
      let change = changes[round % changes.count]
      let maximumGap = maximumGapsInMicroseconds[round % maximumGapsInMicroseconds.count]
      for host in 0..<setUp.hosts {
        cluster.perform(.write(host, change, isForced: isForced, wait: ClientWait(.all, within: Self.roundTime)))
        cluster.run(for: .microseconds(generator.below(maximumGap)))
      }
      cluster.run(until: cluster.time + Self.roundTime) { $0.confirmedWaits == (round + 1) * setUp.hosts }
      cluster.run(for: .milliseconds(100))
    }

    #expect(cluster.violation == nil)
    #expect(cluster.confirmedWaits == rounds * setUp.hosts, "all members confirm each write")
    #expect(cluster.reportedLosses.overwritten == 0)
    #expect(cluster.reportedLosses.unknown == 0)
  }
}
