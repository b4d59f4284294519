// A process is paused for three seconds, declared dead by all, and resumes: how soon is it back on all lists?
// The pause comes at the worst moment, right after a partition has healed.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct PauseTests {
  /// Pauses the host until it is declared dead. Returns the time from resuming it until all nodes list each other.
  private func recoveryTime(afterPausing host: Int, in cluster: inout Cluster) -> Duration {
    // `trueDeaths` counts each time that a node declares a member dead whose process is paused or down.
    let before = cluster.membershipLog.trueDeaths
    cluster.perform(.pause(host))
    cluster.run(for: .seconds(3))
    let deaths = cluster.membershipLog.trueDeaths - before
    let others = cluster.hosts.count - 1
    #expect(deaths == others, "it is dead to all others")
    cluster.perform(.resume(host))
    return cluster.runUntilAcquainted(checkingEvery: .milliseconds(1), timeout: .seconds(5))
  }

  /// The node has just refuted the other side's accusations, and refutations are rate-limited. That limit must not
  /// delay the recovery by a whole period.
  @Test func `a node that is paused right after a partition heals is back within 50 ms`() throws {
    for seed: UInt64 in 1...10 {
      var cluster = Cluster.acquainted(hosts: 5, settings: Settings(), seed: seed)
      cluster.partition([0, 1], [2, 3, 4])
      cluster.run(for: .seconds(90))
      cluster.heal()
      cluster.runUntilAcquainted(checkingEvery: .milliseconds(1), timeout: .seconds(27))
      let isHealed = cluster.isAcquainted
      #expect(isHealed)

      let time = recoveryTime(afterPausing: 0, in: &cluster)

      #expect(time < .milliseconds(50))
      try cluster.check()
    }
  }
}
