// A switch has two values, so different writes often have one value. Nodes must not mistake them for each
// other. A node "warns" by counting a write of its own as overwritten, or its fate as unknown.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct SwitchScenarioTests {
  /// The default timeout of a wait. It allows for several slow syncs in a row.
  private static let roundTime: Duration = .seconds(2)

  /// Host 2's clock steps back just as it is cut off, so it cannot compare the clock, and its write loses.
  @Test(arguments: [false, true])
  func `a wait fails if the other side of a partition had turned the switch on and off`(hasDisks: Bool) {
    var cluster = Cluster.sized(hosts: 3, hasDisks: hasDisks)
    cluster.perform(.turnClock(2, by: .seconds(-120)))
    cluster.partition([0, 1], [2])
    for value: Int64 in [1, 0] {
      cluster.write(value, on: 0)
      cluster.run(for: .seconds(2))
    }

    cluster.perform(.write(2, Write(.set(1)).waiting(for: .all, within: .seconds(40))))
    cluster.run(for: .seconds(1))
    cluster.heal()
    cluster.settle(within: .seconds(60))

    #expect(cluster.violation == nil)
    #expect(cluster.values == [0, 0, 0])
    #expect(cluster.lastReceipt?.outcome == .overwritten)
    #expect(cluster.reportedLosses == (overwritten: 1, unknown: 0))
  }

  @Test(arguments: [(hosts: 3, hasDisks: false), (3, true), (20, false), (20, true)])
  func `hosts that write one value at once all succeed, and none warns`(setUp: (hosts: Int, hasDisks: Bool)) {
    var cluster = Cluster.sized(hosts: setUp.hosts, hasDisks: setUp.hasDisks)
    var generator = Generator(seed: 2)
    let changes: [Write.Change] = [.set(1), .set(0), .setTimed(1, for: .seconds(60), then: nil)]
    let maximumGapsInMicroseconds = [1, 200, 1000, 5000]
    let rounds = 24

    for round in 0..<rounds {
      let change = changes[round % changes.count]
      let maximumGap = maximumGapsInMicroseconds[round % maximumGapsInMicroseconds.count]
      for host in 0..<setUp.hosts {
        cluster.perform(.write(host, Write(change).waiting(for: .all, within: Self.roundTime)))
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
