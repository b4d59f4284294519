// Clusters whose seeds are DNS names with many addresses. The name server may list the caller's neighbours first, list
// only some addresses, list nodes that are gone, or fail. The nodes must still form one cluster.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct NameServerTests {
  private func expectOneCluster(_ cluster: inout Cluster, within bound: Duration, label: String) {
    let time = cluster.expectAllAcquainted(within: bound)
    print("\(label): one cluster after \(time.inSeconds) s")
  }

  @Test(arguments: [1, 2, 3] as [UInt64])
  func `a partition heals although the name server fails during it`(seed: UInt64) {
    let left = Array(0..<20)
    let right = Array(20..<40)
    var cluster = Cluster(seed: seed)
    // Each host has one seed name, which resolves to all hosts, with the host's own half first.
    for _ in left { cluster.addHost(seeds: [left + right]) }
    for _ in right { cluster.addHost(seeds: [right + left]) }
    // The halves have never met, so neither has the other in its address book.
    cluster.partition(left, right)
    cluster.startProcesses(on: cluster.hosts.indices)
    cluster.run(for: .seconds(20))
    // From now on no name resolves. `heal` ends only the partition.
    cluster.perform(.loseNames(FaultID(2)))
    cluster.run(for: .seconds(60))
    #expect(cluster.hosts.indices.allSatisfy { cluster.activeMembers(of: $0) == 20 })

    cluster.heal()

    expectOneCluster(&cluster, within: .seconds(30), label: "names lost, seed \(seed)")
  }

  /// `strays` is the number of unused addresses that the name server lists before the real ones.
  @Test(arguments: [
    NameServerBehaviour(strays: 40), NameServerBehaviour(strays: 200),
    NameServerBehaviour(order: .rotated, maximumAddresses: 1),
    NameServerBehaviour(order: .rotated, maximumAddresses: 8, strays: 20),
    NameServerBehaviour(order: .shuffled, maximumAddresses: 3, strays: 20),
    NameServerBehaviour(order: .shuffled, strays: 500),
  ])
  func `twelve nodes find each other despite stray addresses and partial or reordered DNS responses`(
    behaviour: NameServerBehaviour
  ) {
    var cluster = Cluster(seed: 4)
    for _ in 0..<12 { cluster.addHost(seeds: [Array(0..<12)]) }
    cluster.perform(.name(behaviour))

    cluster.startProcesses(on: 0..<12)

    expectOneCluster(&cluster, within: .seconds(60), label: "\(behaviour)")
  }
}
