// Clusters without a name, as the tutorial starts them: whose value a node takes, and when it waits for one.
//
// `check` throws if any rule was broken. An action's first argument is a host.

import Testing
import UnumCore

@testable import UnumSimulation

@Suite(.simulationThreads) struct IdentityTests {
  /// Hosts with disks and these seeds, after all have started and met.
  private func cluster(seeds: [[[Int]]]) -> Cluster {
    var configuration = ClusterConfiguration(seed: 1, seeds: seeds)
    configuration.disks = Array(seeds.indices)
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(4))
    return cluster
  }

  /// Hosts 0 and 1 hold 0. Hosts 2 and 3 are another cluster, which holds a later 1.
  private func twoClusters() -> Cluster {
    var cluster = cluster(seeds: [[], .hosts(0), [], .hosts(2)])
    cluster.write(0, on: 0)
    cluster.run(for: .seconds(1))
    cluster.write(1, on: 2)
    cluster.run(for: .seconds(1))
    return cluster
  }

  /// Hosts 0 and 1 hold 0. Host 2 has been tried alone, and holds a later 1.
  private func clusterAndTrial(startsAlone: Bool) -> Cluster {
    var cluster = twoClusters()
    cluster.perform([.crash(2), .crash(3), .wipe(2), .configure(2, seeds: [], startsAlone: startsAlone), .start(2)])
    cluster.run(for: .seconds(2))
    cluster.write(1, on: 2)
    cluster.run(for: .seconds(1))
    return cluster
  }

  // MARK: Two clusters

  @Test func `two clusters keep their values when their addresses are reused`() throws {
    var cluster = twoClusters()

    cluster.perform([.crash(1), .crash(3), .swapAddresses(1, 3), .start(1), .start(3)])
    cluster.run(for: .seconds(15))

    try cluster.check()
    #expect(cluster.values == [0, 0, 1, 1])
    #expect(cluster.hosts.indices.map(cluster.activeMembers) == [2, 2, 2, 2])
  }

  @Test(arguments: [Duration.milliseconds(1500), .seconds(30)])
  func `an emptied node at another cluster's address waits for its own seed`(silence: Duration) throws {
    var cluster = twoClusters()
    cluster.partition([0], [1])

    cluster.perform([.crash(1), .vanish(3), .swapAddresses(1, 3), .wipe(1), .start(1)])
    cluster.run(for: silence)
    #expect(cluster.status(of: 1).state.waitReason != nil)
    cluster.heal()
    cluster.run(for: .seconds(10))

    try cluster.check()
    #expect(cluster.values == [0, 0, 1, 1])
  }

  @Test func `a new cluster at the addresses of another's lost members replaces no value`() throws {
    var cluster = cluster(seeds: [[], .hosts(0), .hosts(0), .hosts(0), [], .hosts(4)])
    cluster.write(0, on: 0)
    cluster.run(for: .seconds(1))

    cluster.perform([.vanish(2), .vanish(3), .crash(4), .crash(5), .swapAddresses(2, 4), .swapAddresses(3, 5)])
    cluster.perform([.wipe(4), .wipe(5), .start(4), .start(5)])
    cluster.run(for: .seconds(20))
    #expect(cluster.values.suffix(2) == [42, 42])
    cluster.write(1, on: 5)
    cluster.run(for: .seconds(10))

    try cluster.check()
    #expect(cluster.values == [0, 0, 0, 0, 1, 1])
  }

  @Test(arguments: [1, 2, 3]) func `an emptied node of a chain rejoins although its seed is gone`(host: Int) throws {
    var cluster = cluster(seeds: [[], .hosts(0), .hosts(1), .hosts(2)])
    cluster.write(1, on: 0)
    cluster.run(for: .seconds(1))

    cluster.perform([.vanish(host - 1), .vanish(host), .wipe(host), .start(host)])

    try cluster.requireConvergence(within: .seconds(30))
    #expect(cluster.distinctValues == [1])
  }

  @Test func `an emptied first node that hears nobody founds the same cluster again`() throws {
    var cluster = twoClusters()
    cluster.partition([0], [1])

    cluster.perform([.crash(2), .crash(3), .crash(0), .wipe(0), .start(0)])
    cluster.run(for: .seconds(2))
    cluster.write(1, on: 0)
    cluster.heal()

    try cluster.requireConvergence(within: .seconds(20))
    #expect(cluster.distinctValues == [1])
  }

  @Test func `an emptied first node that is written at a new address stays apart until it is emptied`() throws {
    var cluster = twoClusters()
    cluster.partition([0], [1])
    cluster.perform([.crash(2), .crash(3), .crash(0), .wipe(0), .move(0), .start(0)])
    cluster.run(for: .seconds(2))
    cluster.write(1, on: 0)
    cluster.heal()
    cluster.run(for: .seconds(15))
    #expect(cluster.values.prefix(2) == [1, 0])

    cluster.perform([.crash(0), .wipe(0), .start(0)])

    try cluster.requireConvergence(within: .seconds(30))
    #expect(cluster.distinctValues == [0])
  }

  // MARK: A cluster without an identity

  /// Hosts 0 to 2 hold 0, and have no identity, as after an upgrade from 0.1.0. Host 3 has no seeds, and is down.
  private func clusterWithoutIdentity() -> Cluster {
    var cluster = cluster(seeds: [[], .hosts(0), .hosts(1), []])
    for host in 0...3 { cluster.perform([.crash(host), .wipe(host)]) }
    cluster.perform([.configure(0, seeds: [], startsAlone: true), .start(0)])
    cluster.run(for: .seconds(2))
    cluster.write(0, on: 0)
    cluster.run(for: .seconds(1))
    cluster.perform([.crash(0), .configure(0, seeds: []), .start(0), .start(1), .start(2)])
    cluster.run(for: .seconds(4))
    #expect(cluster.hosts.prefix(3).map(\.provenance.identity) == [0, 0, 0])
    return cluster
  }

  @Test(arguments: [Action.crash(2), .vanish(2)])
  func `a written node at the lost address of a cluster without an identity replaces no value`(loss: Action) throws {
    var cluster = clusterWithoutIdentity()
    cluster.perform(.start(3))
    cluster.run(for: .seconds(2))
    cluster.write(1, on: 3)
    cluster.run(for: .seconds(1))

    cluster.perform([loss, .crash(3), .swapAddresses(2, 3), .start(3)])
    cluster.run(for: .seconds(20))

    try cluster.check()
    #expect(cluster.values == [0, 0, 0, 1])
  }

  @Test func `a member without an identity at another cluster's lost address keeps its own value`() throws {
    var cluster = clusterWithoutIdentity()
    cluster.perform([.crash(2), .wipe(2), .start(3), .move(2), .configure(2, seeds: .hosts(3)), .start(2)])
    cluster.run(for: .seconds(4))
    cluster.write(1, on: 3)
    cluster.run(for: .seconds(1))

    cluster.perform([.crash(1), .crash(2), .swapAddresses(1, 2), .start(1)])
    cluster.run(for: .seconds(20))

    try cluster.check()
    #expect(cluster.values == [0, 0, 1, 1])
  }

  @Test(arguments: [(0, 1), (1, 0), (2, 1)])
  func `an emptied node of a chain without an identity rejoins although its neighbour is gone`(host: Int, gone: Int)
    throws
  {
    var cluster = clusterWithoutIdentity()

    cluster.perform([.vanish(gone), .vanish(host)])
    cluster.run(for: .seconds(10))
    cluster.perform([.wipe(host), .start(host)])

    try cluster.requireConvergence(within: .seconds(30))
    #expect(cluster.distinctValues == [0])
  }

  // MARK: A value that was written alone

  @Test func `a value that was written alone stays out until a later write, also without an identity`() throws {
    var cluster = clusterAndTrial(startsAlone: true)

    cluster.perform([.crash(2), .configure(2, seeds: .hosts(0)), .start(2)])
    cluster.run(for: .seconds(10))
    #expect(cluster.values.prefix(3) == [0, 0, 1])
    #expect(cluster.status(of: 2).state.withholdsValue)

    cluster.write(0, on: 0)
    try cluster.requireConvergence(within: .seconds(20))
    #expect(cluster.distinctValues == [0])
  }

  @Test(arguments: [false, true])
  func `a value that was written alone does not take the place of a silent seed's`(startsAlone: Bool) throws {
    var cluster = clusterAndTrial(startsAlone: startsAlone)

    cluster.perform([.crash(0), .crash(1), .wipe(1), .start(1), .crash(2), .configure(2, seeds: .hosts(1)), .start(2)])
    cluster.run(for: .seconds(15))
    #expect(cluster.status(of: 1).state.waitReason != nil)
    cluster.perform(.start(0))
    cluster.run(for: .seconds(10))

    try cluster.check()
    #expect(cluster.values.prefix(3) == [0, 0, 1])
  }

  // MARK: Silent seeds

  @Test func `new nodes wait for a silent seed, also if it is only a member's`() throws {
    var cluster = cluster(seeds: [[], .hosts(0), .hosts(1)])
    cluster.write(1, on: 0)
    cluster.run(for: .seconds(1))

    cluster.perform([.crash(0), .crash(1), .crash(2), .wipe(1), .wipe(2), .start(1), .start(2)])
    cluster.run(for: .seconds(15))
    #expect(cluster.status(of: 1).state.waitReason == .silentSeed(.own("n0")))
    #expect(cluster.status(of: 2).state.waitReason == .silentSeed(.ofMember("n1")))

    cluster.perform(.start(0))
    try cluster.requireConvergence(within: .seconds(10))
    #expect(cluster.values == [1, 1, 1])
  }

  // MARK: The operator

  @Test func `a trial that has an emptied first node as its seed takes it in, and emptying both mends that`() throws {
    var cluster = clusterAndTrial(startsAlone: true)
    cluster.perform([.crash(0), .crash(1), .wipe(0), .start(0), .crash(2), .configure(2, seeds: .hosts(0)), .start(2)])
    cluster.run(for: .seconds(5))
    cluster.perform(.start(1))

    cluster.remedies = Remedies()
    cluster.settle(within: .seconds(30))

    try cluster.check()
    #expect(cluster.remedies?.foreignValues == 1)
    #expect(cluster.distinctValues == [0])
  }
}

extension Cluster {
  fileprivate mutating func perform(_ actions: [Action]) {
    for action in actions { perform(action) }
  }
}
