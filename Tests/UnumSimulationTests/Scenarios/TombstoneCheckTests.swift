// Behaviour that takes hours with the default settings: nodes forget the dead, a node that was paused for that long
// must verify its members again, and lost members are contacted a tenth as often. No seeds work in these tests, so only
// the address books hold a cluster together. A node's address book keeps the members that it has lost.
//
// Trials check the same with lifetimes of seconds (`Sources/UnumSimulation/Experiments/TombstoneCheck.swift`).

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct TombstoneCheckTests {
  /// A converged cluster. `seeds` has each host's seed list.
  private func cluster(seeds: [[[Int]]], seed: UInt64 = 1) -> Cluster {
    var cluster = Cluster(ClusterConfiguration(seed: seed, seeds: seeds))
    cluster.settle(within: .seconds(10))
    // Let each node probe all others, so that they enter its address book.
    cluster.run(for: .seconds(10))
    return cluster
  }

  /// The others restart during the pause and forget the node, so only its own address book can reconnect them.
  @Test func `a node that was paused for over an hour finds its former members`() throws {
    var cluster = cluster(seeds: [[], .hosts(0), .hosts(0, 1)])
    // From now on, no seed's name resolves.
    cluster.perform(.loseNames(FaultID(1)))
    cluster.perform(.pause(0))
    for host in [1, 2] {
      cluster.perform(.crash(host))
      cluster.run(for: .seconds(5))
      cluster.perform(.start(host))
      cluster.run(for: .seconds(20))
    }
    cluster.run(for: .seconds(3700))
    #expect([1, 2].map { cluster.status(of: $0).members.count } == [2, 2], "hosts 1 and 2 list only each other")

    cluster.perform(.resume(0))
    cluster.run(for: .milliseconds(100))

    let time = try cluster.requireConvergence(within: .seconds(30))
    print("slept for an hour, without a seed: one cluster after \(time.inSeconds) s")
  }

  /// Host 4 introduces the others, and leaves. Each half knows the other only from its address book.
  @Test(arguments: [1, 2, 3] as [UInt64])
  func `halves that were apart for two hours meet, though nobody has a seed`(seed: UInt64) throws {
    var cluster = cluster(seeds: [[], [], [], [], .hosts(0, 1, 2, 3)], seed: seed)
    cluster.perform(.leave(4))
    cluster.partition([0, 1], [2, 3])
    cluster.run(for: .seconds(7200))
    #expect((0..<4).map { cluster.status(of: $0).members.count } == [2, 2, 2, 2], "the halves forget each other")

    cluster.heal()

    let time = try cluster.requireConvergence(within: .seconds(60))
    print("apart for two hours, without a seed: one cluster after \(time.inSeconds) s")
  }
}
