// Newcomers to a large cluster whose datagrams some members never get, as from a subnet that their firewalls lack.
// Those members list the newcomers as reported by others, and must rely on helpers from then on.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.simulationThreads) struct IndirectOnlyNewcomerTests {
  /// A cluster that newcomers have joined, whose datagrams the last `deaf` of its members do not get.
  private static func joined(members: Int, deaf: Int, newcomers: Int, apart: Duration, seed: UInt64 = 1) -> Cluster {
    let settings = Experiment(hosts: members).settings
    var cluster = Cluster(seed: seed)
    cluster.checkOnlyStampsAndLoad()
    cluster.startAcquainted(members, settings: settings)
    cluster.run(for: .seconds(11))
    let hosts = (0..<newcomers).map { _ in cluster.addHost(seeds: [[0]], settings: settings) }
    cluster.perform(.impair(FaultID(1), [Impairment(from: hosts, to: Array(members - deaf..<members))]))
    for host in hosts {
      cluster.perform(.start(host))
      cluster.run(for: apart)
    }
    cluster.run(for: .seconds(15))
    return cluster
  }

  /// - Parameter apart: the time between two joins. Newcomers that come together are also listed after a sample.
  @Test(arguments: [30, 50], [Duration.zero, .seconds(2)])
  func `newcomers that helpers reach are declared dead only once they have crashed`(deaf: Int, apart: Duration) throws {
    var cluster = Self.joined(members: 68, deaf: deaf, newcomers: 5, apart: apart)
    let deaths = (0..<68).reduce(0) { $0 + cluster.nodes[$1].counters.deaths }
    let listingAll = (0..<68).count { cluster.nodes[$0].activeMembers.count == 73 }
    #expect(deaths == 0)
    #expect(listingAll == 68)
    for host in 68..<73 { cluster.perform(.crash(host)) }
    cluster.run(for: .seconds(10))
    let isAcquainted = cluster.isAcquainted
    #expect(isAcquainted)
    try cluster.check()
  }

  @Test(.long, arguments: [400, 500])
  func `the helpers of hundreds of members do not overload a newcomer`(deaf: Int) throws {
    let cluster = Self.joined(members: 1000, deaf: deaf, newcomers: 1, apart: .zero)
    let deaths = (0..<1000).reduce(0) { $0 + cluster.nodes[$1].counters.deaths }
    #expect(deaths == 0)
    try cluster.check()
  }
}
