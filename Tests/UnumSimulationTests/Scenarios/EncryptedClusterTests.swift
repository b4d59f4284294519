// Clusters that encrypt their datagrams: what rotating keys costs, and what becomes of a node with a wrong one.
//
// Keys are known by numbers. A node encrypts with the first key of its ring, and decrypts with any. In the mode
// `accept` it still sends plain datagrams, in `prefer` it encrypts, and in `require` it also rejects plain ones.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct EncryptedClusterTests {
  private static let hostsUnderLoad = 20

  private func ring(keys: UInt64..., mode: EncryptionMode = .require) throws -> KeyRing<SimulatedKey> {
    try #require(KeyRing(keys.map { SimulatedKey($0) }, mode: mode))
  }

  /// A fixed permutation of the hosts' numbers, so that hosts do not act in the order of their addresses.
  private func scattered(_ number: Int) -> Int { (number * 7) % Self.hostsUnderLoad }

  /// A cluster that will get 50 writes a second, from second 2 to second 16.
  private func clusterUnderLoad(keys: KeyRing<SimulatedKey>, loss: Double) -> Cluster {
    var configuration = ClusterConfiguration(seed: 1, hosts: Self.hostsUnderLoad)
    configuration.keys = keys
    configuration.conditions.loss = loss
    var cluster = Cluster(configuration)
    let start = cluster.time + .seconds(2)
    for write in 0..<700 {
      let host = scattered(write)
      let value = Int64(write)
      cluster.schedule(.set(host, value), at: start + .milliseconds(20 * write))
    }
    return cluster
  }

  /// How many datagrams the running nodes have dropped for these reasons; by default, for any reason of encryption.
  private func drops(in cluster: Cluster, for reasons: [DropReason] = [.encrypted, .unencrypted, .forged, .replayed])
    -> UInt64
  {
    var total: UInt64 = 0
    for host in cluster.running {
      let counters = cluster.status(of: host).counters
      for reason in reasons { total += counters.dropCount(reason) }
    }
    return total
  }

  private func restart(_ host: Int, in cluster: inout Cluster, mode: EncryptionMode) throws {
    cluster.perform(.leave(host))
    cluster.run(for: .seconds(2))
    cluster.setKeys(host, with: try ring(keys: 1, mode: mode))
    cluster.perform(.start(host))
    cluster.run(for: .seconds(2))
  }

  /// From plain datagrams to the first key, and on to the second. Each node takes each step at its own time.
  @Test(arguments: [0, 0.05])
  func `a key rotation under load drops no datagram, and accuses nobody`(loss: Double) throws {
    let steps = try [ring(keys: 1, mode: .prefer), ring(keys: 1), ring(keys: 1, 2), ring(keys: 2, 1), ring(keys: 2)]
    var cluster = clusterUnderLoad(keys: try ring(keys: 1, mode: .accept), loss: loss)
    for (number, ring) in steps.enumerated() {
      // Steps begin with the load, and are 2.5 s apart. Hosts are 120 ms apart, so all finish a step before the next.
      let stepStart = cluster.time + .milliseconds(2000 + 2500 * number)
      for host in cluster.hosts.indices {
        cluster.schedule(.rekey(host, ring), at: stepStart + .milliseconds(120 * scattered(host)))
      }
    }

    cluster.run(for: .seconds(17))

    try cluster.check()
    #expect(drops(in: cluster) == 0)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.suspicions == 0)
    #expect(alarms.deaths == 0)
    #expect(cluster.distinctStamps.count == 1)
  }

  /// Accept, prefer, require: the procedure for operators who cannot reload keys with SIGHUP.
  @Test func `a running cluster gets its first key in three rolling restarts`() throws {
    var cluster = Cluster(ClusterConfiguration(seed: 3, seeds: Array(repeating: .hosts(0, 1, 2), count: 5)))
    cluster.run(for: .seconds(5))

    var value: Int64 = 0
    for mode in [EncryptionMode.accept, .prefer, .require] {
      for host in 0..<5 {
        // Check before each restart, which resets the node's counters.
        #expect(drops(in: cluster) == 0)
        try restart(host, in: &cluster, mode: mode)

        let nextHost = (host + 1) % 5
        value += 1
        cluster.write(value, on: nextHost)
        cluster.run(for: .seconds(1))
        #expect(cluster.distinctValues == [value], "\(mode), n\(host)")
      }
    }
    #expect(drops(in: cluster) == 0)

    // Unencrypted datagrams are now rejected.
    try restart(0, in: &cluster, mode: .accept)
    #expect(drops(in: cluster, for: [.unencrypted]) > 0)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.suspicions == 0)
    #expect(alarms.deaths == 0)
    try cluster.check()
  }

  /// If such a node became ready, a rolling restart with a mistyped key would go on, and lose the value.
  @Test(arguments: [EncryptionMode.require, .accept])
  func `a node with a wrong key waits until it gets the right one`(mode: EncryptionMode) throws {
    var configuration = ClusterConfiguration(seed: 5, seeds: Array(repeating: .hosts(0, 1, 2), count: 3))
    configuration.keys = try ring(keys: 1)
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(5))
    cluster.write(77, on: 0)
    cluster.run(for: .seconds(5))

    // Host 2 restarts with a wrong key.
    cluster.perform(.leave(2))
    cluster.run(for: .seconds(5))
    cluster.perform(.rekey(2, try ring(keys: 9, mode: mode)))
    cluster.perform(.start(2))
    cluster.run(for: .seconds(60))
    #expect(cluster.status(of: 2).state.waitReason != nil)
    #expect(cluster.stamp(of: 2) == .initial)
    #expect(cluster.stamp(of: 1).value == 77)

    // It reloads its keys, as on SIGHUP.
    cluster.perform(.rekey(2, try ring(keys: 1)))
    cluster.run(for: .seconds(20))
    #expect(cluster.status(of: 2).state.valueState == .ready)
    #expect(cluster.stamp(of: 2).value == 77)
    try cluster.check()
  }
}
