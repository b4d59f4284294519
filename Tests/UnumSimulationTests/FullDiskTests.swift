// Nodes whose disk is full: what still works, what does not, and what ends that.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct FullDiskTests {
  /// Three nodes that know each other. The first has a disk, which is full.
  private func cluster() -> Cluster {
    var configuration = ClusterConfiguration(seed: 1, hosts: 3)
    configuration.disks = [0]
    var cluster = Cluster(configuration, tracing: Trace.Options { _, _ in [] })
    cluster.run(for: .seconds(4))
    cluster.perform(.fillDisk(0, true))
    return cluster
  }

  @Test func `a node whose disk was full refuses writes for good, and hears those of others`() throws {
    var cluster = cluster()
    for isFull in [true, false] {
      cluster.perform(.fillDisk(0, isFull))
      cluster.perform(.set(0, 5))
      cluster.run(for: .seconds(1))
      #expect(cluster.trace.lines.last?.hasSuffix("the disk failed (No space left on device)") == true)
      #expect(cluster.stamp(of: 0).value != 5)
    }
    cluster.perform(.set(1, 6))
    cluster.run(for: .seconds(1))
    #expect(cluster.stamp(of: 0).value == 6)
    try cluster.check()
  }

  @Test func `a node starts only when its disk has room`() throws {
    var cluster = cluster()
    for (isFull, running) in [(true, [1, 2]), (false, [0, 1, 2])] {
      cluster.perform(.fillDisk(0, isFull))
      cluster.perform(.crash(0))
      cluster.perform(.start(0))
      #expect(cluster.running == running)
    }
    cluster.run(for: .seconds(4))
    cluster.perform(.set(0, 5))
    cluster.run(for: .seconds(1))
    #expect(cluster.running.map { cluster.stamp(of: $0).value } == [5, 5, 5])
    try cluster.check()
  }
}
