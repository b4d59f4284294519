// Nodes take a reset connection or a refused port as evidence that a process has died. These tests check that false
// evidence never gets a running node declared dead, with or without packet loss.

import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct EvidenceTests {
  /// Every second, resets the connections to a random host. Every 30 seconds, opens or closes a random host's HTTP
  /// port.
  private static func falseAlarms(hosts: Int, loss: Double, minutes: Int, seed: UInt64) throws -> FalseAlarms {
    var cluster = Cluster(seed: seed, conditions: .lan(loss: loss))
    cluster.startHosts(hosts)
    cluster.run(for: .seconds(10))
    var generator = Generator(seed: seed)
    for second in 0..<60 * minutes {
      if second.isMultiple(of: 30) {
        let host = generator.below(hosts)
        let refuses = generator.chance(0.5)
        cluster.perform(.refuseHTTP(host, refuses))
      }
      cluster.perform(.reset(generator.below(hosts)))
      cluster.run(for: .seconds(1))
      try cluster.check()
    }
    return cluster.membershipLog.falseAlarms
  }

  @Test(arguments: [2, 5, 20], [1, 2] as [UInt64])
  func `resets and refusing ports alone make nobody a suspect`(hosts: Int, seed: UInt64) throws {
    let alarms = try Self.falseAlarms(hosts: hosts, loss: 0, minutes: 10, seed: seed)
    #expect(alarms.suspicions == 0)
  }

  @Test(arguments: [5, 20], [1, 2] as [UInt64])
  func `resets and refusing ports cause no false death at 20 % loss`(hosts: Int, seed: UInt64) throws {
    let alarms = try Self.falseAlarms(hosts: hosts, loss: 0.2, minutes: 20, seed: seed)
    print("resets and refusing ports at 20 % loss, n = \(hosts): \(alarms.suspicions) false suspicions")
    #expect(alarms.deaths == 0)
  }

  /// Home routers and some clouds forget an idle connection after minutes; here, after seconds. With a timeout of 1 or
  /// 5 seconds, each notify finds its connection gone.
  @Test(arguments: [1, 5, 30], [1, 2] as [UInt64])
  func `idle timeouts cause no suspicion, and a killed process is still detected`(timeout: Int, seed: UInt64) throws {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(5)
    for host in 0..<5 { cluster.perform(.setIdleTimeout(host, .seconds(timeout))) }

    cluster.run(for: .seconds(300))
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.suspicions == 0)
    #expect(alarms.deaths == 0)

    // A node uses each connection every six seconds. A live connection reveals the crash at once, and a probe later.
    let connectionsSurvive = timeout > 6
    cluster.perform(.crash(3))
    cluster.run(for: connectionsSurvive ? .milliseconds(200) : .seconds(3))
    try cluster.check()
    #expect(cluster.membershipLog.trueDeaths == 4, "each survivor declares host 3 dead")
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

  /// The node's connections end and its port refuses while it still acknowledges pings. The leave comes after a delay.
  @Test(arguments: [0, 100, 2000], [1, 2, 3] as [UInt64])
  func `a node whose listener closes before it announces its leave has left, and never died`(
    delayInMilliseconds: Int, seed: UInt64
  ) throws {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(5)
    cluster.run(for: .seconds(10))
    let changesBefore = cluster.membershipLog.changes.count

    // Host 3 closes its listener, and then its connections.
    cluster.perform(.refuseHTTP(3, true))
    cluster.perform(.reset(3))
    cluster.run(for: .milliseconds(delayInMilliseconds))
    cluster.perform(.leave(3))
    cluster.run(for: .seconds(5))

    try cluster.check()
    let reported = cluster.membershipLog.changes[changesBefore...].filter { $0.address == Host.address(inSlot: 3) }
    #expect(reported.map(\.to) == [.left, .left, .left, .left], "\(reported)")
  }
}
