// Evidence from kernels never kills a running node: connections are reset and ports refuse, while datagrams pass or get
// lost.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct EvidenceTests {
  /// An hour of a cluster in which every second the connections to some node are reset, and ports refuse for minutes.
  private static func alarms(of hosts: Int, loss: Double, minutes: Int, seed: UInt64) throws -> FalseAlarms {
    var conditions = NetworkConditions.lan
    conditions.loss = loss
    var cluster = Cluster(seed: seed, conditions: conditions)
    cluster.startHosts(hosts)
    cluster.run(for: .seconds(10))
    var generator = Generator(seed: seed)
    for second in 0..<60 * minutes {
      if second % 30 == 0 { cluster.perform(.refuseHTTP(generator.below(hosts), generator.chance(0.5))) }
      cluster.perform(.reset(generator.below(hosts)))
      cluster.run(for: .seconds(1))
      try cluster.check()
    }
    return cluster.membershipLog.falseAlarms
  }

  @Test(arguments: [2, 5, 20], [1, 2] as [UInt64])
  func `resets and refusing ports alone make nobody a suspect`(hosts: Int, seed: UInt64) throws {
    #expect(try Self.alarms(of: hosts, loss: 0, minutes: 10, seed: seed).suspicions == 0)
  }

  @Test(arguments: [5, 20], [1, 2] as [UInt64])
  func `nor do they kill anybody at 20 % loss`(hosts: Int, seed: UInt64) throws {
    let alarms = try Self.alarms(of: hosts, loss: 0.2, minutes: 20, seed: seed)
    print("resets and refusing ports at 20 % loss, n = \(hosts): \(alarms.suspicions) false suspicions")
    #expect(alarms.deaths == 0)
  }

  /// Home routers and some clouds forget a connection after minutes. Here it takes seconds; with 1 and 5, each notify
  /// finds its connection gone.
  @Test(arguments: [1, 5, 30], [1, 2] as [UInt64])
  func `forgotten idle connections accuse nobody, and a killed process is still found`(limit: Int, seed: UInt64) throws
  {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(5)
    for host in 0..<5 { cluster.perform(.setIdleTimeout(host, .seconds(limit))) }
    cluster.run(for: .seconds(300))
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.suspicions == 0)
    #expect(alarms.deaths == 0)
    cluster.perform(.crash(3))
    cluster.run(for: limit > 6 ? .milliseconds(200) : .seconds(3))
    try cluster.check()
    #expect(cluster.membershipLog.trueDeaths == 4)
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `nobody declares a process dead that restarts at once`(seed: UInt64) throws {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(5)
    cluster.run(for: .seconds(10))
    cluster.perform(.crash(3))
    cluster.run(for: .milliseconds(20))
    cluster.perform(.start(3))
    cluster.run(for: .seconds(5))
    try cluster.check()
    #expect(cluster.membershipLog.trueDeaths == 0)
    #expect(cluster.isAcquainted)
  }

  /// Its connections end and its port refuses while it still acknowledges pings, and only then does it say goodbye.
  @Test(arguments: [0, 100, 2000], [1, 2, 3] as [UInt64])
  func `a node whose listener closes before it announces its leave has left, and never died`(
    milliseconds: Int, seed: UInt64
  ) throws {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(5)
    cluster.run(for: .seconds(10))
    let known = cluster.membershipLog.changes.count
    cluster.perform(.refuseHTTP(3, true))
    cluster.perform(.reset(3))
    cluster.run(for: .milliseconds(milliseconds))
    cluster.perform(.leave(3))
    cluster.run(for: .seconds(5))
    try cluster.check()
    let reported = cluster.membershipLog.changes[known...].filter { $0.address == Host.address(inSlot: 3) }
    #expect(reported.map(\.to) == [.left, .left, .left, .left], "\(reported)")
  }
}
