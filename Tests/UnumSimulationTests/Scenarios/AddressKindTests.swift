// Nodes behind NAT, and nodes that advertise another node's address.
//
// `check` throws if any rule of the simulation was broken. `QuiescenceCheck` adds that traffic returns to idle and that
// every node accepts a write.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct AddressKindTests {
  @Test(arguments: PortMapping.allCases)
  func `a node behind a port mapping is a member like any other`(mapping: PortMapping) throws {
    let mappedHost = 2
    var cluster = Cluster(seed: 3)
    cluster.addHosts(4)
    cluster.perform(.map(FaultID(1), mappedHost, mapping))

    cluster.startProcesses(on: 0..<4)
    try cluster.requireConvergence(within: .seconds(10))
    cluster.run(for: .seconds(60))
    #expect(cluster.membershipLog.falseAlarms.suspicions == 0)

    cluster.write(7, on: mappedHost)
    cluster.run(for: .seconds(1))
    #expect(cluster.values == [7, 7, 7, 7])

    QuiescenceCheck.run(on: &cluster)
    try cluster.check()
  }

  @Test(arguments: [1, 2, 3] as [UInt64])
  func `a node that advertises a member's address is not admitted, and does no harm`(seed: UInt64) throws {
    let members = 0..<3
    let impostor = 3
    var cluster = Cluster(seed: seed)
    cluster.addHosts(4)
    cluster.startProcesses(on: members)
    cluster.settle(within: .seconds(10))

    cluster.perform(.advertise(impostor, as: 1))
    cluster.perform(.start(impostor))
    cluster.run(for: .seconds(30))

    #expect(members.allSatisfy { cluster.activeMembers(of: $0) == 3 })
    let changesOnMembers = cluster.membershipLog.changes.filter { $0.observer != impostor }
    #expect(changesOnMembers.allSatisfy { $0.to == .alive })

    // With its own address, the node joins.
    cluster.perform(.crash(impostor))
    cluster.perform(.advertise(impostor, as: nil))
    cluster.perform(.start(impostor))
    try cluster.requireConvergence(within: .seconds(10))
    QuiescenceCheck.run(on: &cluster)
    try cluster.check()
  }
}
