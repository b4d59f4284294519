// A member whose datagrams are lost both ways while HTTP passes, as behind a firewall that passes only TCP. Others
// declare it dead within a bound, though it responds to every notify, and take it back when datagrams pass again.
//
// A notify is the periodic HTTP request with which nodes send each other the value. A response shows that a process
// runs, but it must not keep a suspect alive for ever, even if one arrives between every two pings.

import Testing
import UnumCore

@testable import UnumSimulation

/// A cluster, its network, and how often its nodes notify.
private struct Scenario: CustomStringConvertible {
  var description: String
  var hosts: Int
  var delay: Duration = .microseconds(300)
  var notifyInterval = Settings().notifyInterval

  /// The longest time until the member is declared dead: two rounds of probes until its turn, the probe that fails, its
  /// time to refute, and the pings before a death. Slow round trips stretch all of these, at most tenfold.
  var detectionLimit: Duration {
    let settings = Settings()
    let isSlowNetwork = delay > .milliseconds(20)
    let stretch = isSlowNetwork ? 10 : 1
    let probes = settings.period * (2 * hosts + 1)
    let finalPings = settings.suspectPingInterval * (settings.pingsBeforeDeath + 1)
    return (probes + settings.suspicionMaximum + finalPings) * stretch
  }

  func settledCluster(seed: UInt64) throws -> Cluster {
    var conditions = NetworkConditions.lan
    conditions.delay = delay
    var settings = Settings()
    settings.notifyInterval = notifyInterval
    var cluster = Cluster(seed: seed, conditions: conditions)
    cluster.startHosts(hosts, settings: settings)
    cluster.settle(within: .seconds(60))
    cluster.run(for: .seconds(10))
    try cluster.check()
    return cluster
  }
}

@Suite(.simulationThreads) struct FirewallTests {
  private static let cases = [
    Scenario(description: "two nodes", hosts: 2),
    Scenario(description: "three nodes", hosts: 3),
    Scenario(description: "seven nodes", hosts: 7),
    // In the remaining cases, notifies are frequent compared with the pings to a suspect.
    Scenario(description: "two nodes, slow network", hosts: 2, delay: .milliseconds(250)),
    Scenario(description: "three nodes, slow network", hosts: 3, delay: .milliseconds(250)),
    Scenario(description: "three nodes that notify often", hosts: 3, notifyInterval: .milliseconds(200)),
  ]

  /// Whether each of the observers lists the member as dead.
  private func isDead(_ member: Int, on observers: [Int], in cluster: borrowing Cluster) -> Bool {
    let address = cluster.hosts[member].address
    return observers.allSatisfy { observer in
      let entry = cluster.status(of: observer).members.first { $0.address == address }
      return entry?.status == .dead
    }
  }

  @Test(arguments: cases, [1, 2, 3] as [UInt64])
  private func `a member that responds only to notifies is dead until datagrams pass again`(
    scenario: Scenario, seed: UInt64
  ) throws {
    var cluster = try scenario.settledCluster(seed: seed)
    let member = scenario.hosts - 1
    let others = Array(0..<member)

    cluster.impair(Impairment.partition([[member], others], sparesHTTP: true))
    let start = cluster.time
    let didDie = cluster.run(until: start + scenario.detectionLimit) { isDead(member, on: others, in: $0) }
    let seconds = (cluster.time - start).inSeconds
    print("\(scenario), seed \(seed): dead on all after \(seconds) s of \(scenario.detectionLimit.inSeconds)")
    #expect(didDie)

    // The member stays dead while datagrams are lost.
    let didReturn = cluster.run(until: cluster.time + .seconds(30)) { !isDead(member, on: others, in: $0) }
    #expect(!didReturn)

    // Each node contacts an entry of its address book once a second. A slow network adds three round trips.
    cluster.heal()
    try cluster.requireConvergence(within: .seconds(30))
  }

  @Test(arguments: [1, 2, 3] as [UInt64])
  func `a blocked member still gets writes after its namesake has restarted`(seed: UInt64) throws {
    let (observer, namesake, blocked) = (0, 1, 2)
    var cluster = Cluster(seed: seed)
    cluster.addHosts(3)
    cluster.perform(.rename(blocked, as: namesake))
    cluster.startProcesses(on: 0..<3)
    try cluster.requireConvergence(within: .seconds(60))
    cluster.impair(Impairment.partition([[blocked], [observer, namesake]], sparesHTTP: true))
    cluster.run(for: .seconds(20))

    cluster.perform(.crash(namesake))
    cluster.run(for: .seconds(5))
    cluster.perform(.start(namesake))
    cluster.run(for: .seconds(40))
    cluster.write(1, on: observer)
    cluster.run(for: .seconds(10))

    #expect(cluster.values == [1, 1, 1])
    let isStillDead = isDead(blocked, on: [observer], in: cluster)
    #expect(isStillDead)
    let blockedMember = cluster.nodes[observer].health.blockedMember
    #expect(blockedMember?.address == cluster.hosts[blocked].address)
    try cluster.check()
  }

  @Test(arguments: [1, 2, 3] as [UInt64])
  func `members that have swapped their addresses do not count as blocked`(seed: UInt64) throws {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(4)
    try cluster.requireConvergence(within: .seconds(60))
    for host in [2, 3] { cluster.perform(.crash(host)) }
    cluster.run(for: .seconds(10))

    cluster.perform(.advertise(2, as: 3))
    cluster.perform(.advertise(3, as: 2))
    cluster.startProcesses(on: [2, 3])
    cluster.run(for: .seconds(40))

    let areBothDead = isDead(2, on: [0], in: cluster) && isDead(3, on: [0], in: cluster)
    try #require(areBothDead)
    let blockedMember = cluster.nodes[0].health.blockedMember
    #expect(blockedMember == nil)
    try cluster.check()
  }

  @Test(arguments: [1, 2, 3] as [UInt64])
  func `a write crosses a one-way cut while the cut stands`(seed: UInt64) throws {
    var cluster = Cluster(seed: seed)
    cluster.startHosts(4)
    try cluster.requireConvergence(within: .seconds(60))
    cluster.impair([Impairment(from: [2, 3], to: [0, 1])])
    cluster.run(for: .seconds(30))
    let isCutDetected = isDead(3, on: [0, 1], in: cluster)
    try #require(isCutDetected)

    cluster.write(7, on: 0)
    cluster.run(for: .seconds(10))

    #expect(cluster.values == [7, 7, 7, 7])
    try cluster.check()
  }
}
