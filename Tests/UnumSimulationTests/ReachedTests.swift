// Members that one node reaches and another does not, from their first moment on.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct ReachedTests {
  /// Nothing ever passes between the first node and the last.
  @Test(arguments: [3, 6], [1, 2] as [UInt64])
  func `a member that only others reach is listed by their word, and all lists settle`(hosts: Int, seed: UInt64) throws
  {
    var cluster = Cluster(seed: seed)
    for host in 0..<hosts { cluster.addHost(seeds: host == 0 ? [] : [[host - 1]]) }
    cluster.perform(.impair(FaultID(1), Impairment.partition([[0], [hosts - 1]])))
    for host in 0..<hosts { cluster.perform(.start(host)) }
    cluster.run(for: .seconds(15))
    #expect(cluster.hosts.indices.allSatisfy { cluster.activeMembers(of: $0) == hosts })
    let alarms = cluster.membershipLog.falseAlarms
    cluster.run(for: .seconds(120))
    try cluster.check()
    #expect(cluster.membershipLog.falseAlarms == alarms)
    // People see that it was never heard. Nobody posts to it, as nobody knows its port.
    let address = cluster.hosts[hosts - 1].address
    let shown = try #require(cluster.status(of: 0).members.first { $0.address == address })
    #expect(shown.roundTrip == nil && shown.convergence == .unheard && shown.httpPort == 0)
    // Once the path is open, it introduces itself.
    cluster.perform(.end(FaultID(1)))
    cluster.run(for: .seconds(10))
    let met = try #require(cluster.status(of: 0).members.first { $0.address == address })
    #expect(met.name == "n\(hosts - 1)" && met.httpPort == DefaultPort.http && met.roundTrip != nil)
  }
}
