// Running nodes whose HTTP ports refuse connections, because they are bound to loopback or behind a firewall that
// rejects. Datagrams pass all the time and none is lost, so every suspicion is a false one.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct RefusedHTTPTests {
  /// Ten minutes of a cluster in which these HTTP ports refuse everybody.
  private func cluster(of hosts: Int, refusing: [Int], seed: UInt64) throws -> Cluster {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(hosts)
    for host in refusing { cluster.perform(.refuseHTTP(host, true)) }
    cluster.run(for: .seconds(600))
    try cluster.check()
    return cluster
  }

  @Test(arguments: [(2, 1), (2, 2), (2, 3), (5, 1), (20, 1)] as [(Int, UInt64)])
  func `nodes whose ports refuse everybody for ten minutes suspect nobody and do not doubt themselves`(
    hosts: Int, seed: UInt64
  ) throws {
    let cluster = try cluster(of: hosts, refusing: Array(0..<hosts), seed: seed)
    #expect(cluster.membershipLog.falseAlarms.suspicions == 0)
    let failed = cluster.running.map { cluster.status(of: $0).counters.failedProbes }
    #expect(failed.allSatisfy { $0 == 0 }, "\(failed)")
    #expect(cluster.running.allSatisfy { cluster.status(of: $0).localHealth == 0 })
  }

  @Test(arguments: [1, 2, 3] as [UInt64])
  func `a process that ends is found no later when its port refused before`(seed: UInt64) throws {
    var cluster = try cluster(of: 5, refusing: [4], seed: seed)
    let start = cluster.time
    cluster.perform(.crash(4))
    #expect(cluster.run(until: start + .seconds(3)) { $0.membershipLog.trueDeaths >= 4 })
  }
}
