// Newcomers join a large cluster. Some members never get the newcomers' datagrams, as if a firewall blocked them.
// Those members list the newcomers as reported by others, and must rely on helpers (indirect pings) from then on.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.simulationThreads) struct IndirectOnlyNewcomerTests {
  /// A cluster that newcomers have joined. The last `firewalled` members get no datagrams from them.
  private static func joined(members: Int, firewalled: Int, newcomers: Int, apart: Duration) -> Cluster {
    var cluster = Cluster.large(hosts: members)
    let hosts = (0..<newcomers).map { _ in cluster.addHost(seeds: .hosts(0), settings: .withoutReports) }
    let firewalledMembers = Array((0..<members).suffix(firewalled))
    cluster.impair([Impairment(from: hosts, to: firewalledMembers)])
    for host in hosts {
      cluster.perform(.start(host))
      cluster.run(for: apart)
    }
    cluster.run(for: .seconds(15))
    return cluster
  }

  private static func deaths(declaredBy hosts: Range<Int>, in cluster: Cluster) -> Int {
    hosts.map { Int(cluster.nodes[$0].counters.deaths) }.reduce(0, +)
  }

  /// - Parameter apart: the time between two joins. If newcomers arrive together, a member verifies only a sample.
  @Test(arguments: [30, 50], [Duration.zero, .seconds(2)])
  func `newcomers that helpers reach are declared dead only once they have crashed`(firewalled: Int, apart: Duration)
    throws
  {
    // A cluster counts as large above 64 members (`Settings.smallCluster`).
    let members = 0..<68
    let newcomers = 68..<73
    var cluster = Self.joined(members: members.count, firewalled: firewalled, newcomers: newcomers.count, apart: apart)

    let deaths = Self.deaths(declaredBy: members, in: cluster)
    let listLengths = Set(members.map { cluster.nodes[$0].activeMembers.count })
    #expect(deaths == 0)
    #expect(listLengths == [members.count + newcomers.count])

    for host in newcomers { cluster.perform(.crash(host)) }
    cluster.run(for: .seconds(10))
    let allListOnlySurvivors = cluster.isAcquainted
    #expect(allListOnlySurvivors)
    try cluster.check()
  }

  @Test(.long, arguments: [400, 500])
  func `the helpers of hundreds of members do not overload a newcomer`(firewalled: Int) throws {
    let cluster = Self.joined(members: 1000, firewalled: firewalled, newcomers: 1, apart: .zero)

    let deaths = Self.deaths(declaredBy: 0..<1000, in: cluster)
    #expect(deaths == 0)
    try cluster.check()
  }
}
