// Clusters that encrypt their datagrams: what rotating keys costs, and what becomes of a node with a wrong one.

import Testing
import UnumCore
import UnumSimulation

@Suite(.ownThreads) struct EncryptedClusterTests {
  private static func ring(_ keys: UInt64..., mode: EncryptionMode = .require) throws -> KeyRing<SimulatedKey> {
    try #require(KeyRing(keys.map { SimulatedKey($0) }, mode: mode))
  }

  /// Twenty nodes with this ring and 50 writes a second, for some seconds.
  private static func cluster(seed: UInt64, _ first: KeyRing<SimulatedKey>, loss: Double) -> Cluster {
    var configuration = ClusterConfiguration(seed: seed, hosts: 20)
    configuration.keys = first
    configuration.conditions.loss = loss
    var cluster = Cluster(configuration)
    for write in 0..<700 {
      cluster.schedule(.set(write * 7 % 20, Int64(write)), at: cluster.time + .milliseconds(2000 + 20 * write))
    }
    return cluster
  }

  private static func refused(_ cluster: Cluster, as reasons: DropReason...) -> UInt64 {
    cluster.running.map { host in
      let counters = cluster.status(of: host).counters
      return reasons.reduce(0) { $0 + counters.dropCount($1) }
    }.reduce(0, +)
  }

  /// From plain datagrams to the first key, and on to the second. Each node takes each step at its own time.
  @Test(arguments: [0, 0.05]) func `a rotation under load drops no honest datagram, and accuses nobody`(loss: Double)
    throws
  {
    let steps = [
      try Self.ring(1, mode: .prefer), try Self.ring(1), try Self.ring(1, 2), try Self.ring(2, 1), try Self.ring(2),
    ]
    var cluster = Self.cluster(seed: 1, try Self.ring(1, mode: .accept), loss: loss)
    for (number, ring) in steps.enumerated() {
      for host in 0..<20 {
        let wait = Duration.milliseconds(2000 + 2500 * number + host * 7 % 20 * 120)
        cluster.schedule(.rekey(host, ring), at: cluster.time + wait)
      }
    }
    cluster.run(for: .seconds(17))
    try cluster.check()
    #expect(Self.refused(cluster, as: .encrypted, .unencrypted, .forged, .replayed) == 0)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.suspicions == 0)
    #expect(alarms.deaths == 0)
    #expect(Set(cluster.running.map { cluster.stamp(of: $0) }).count == 1)
  }

  /// Accept, prefer, require: the procedure for operators who cannot send a signal.
  @Test func `a running cluster gets its first key in three rolling restarts`() throws {
    var cluster = Cluster(ClusterConfiguration(seed: 3, seeds: (0..<5).map { _ in [[0], [1], [2]] }))
    cluster.run(for: .seconds(5))
    var refused: UInt64 = 0
    var written: Int64 = 0
    for mode in [EncryptionMode.accept, .prefer, .require] {
      for host in 0..<5 {
        refused += Self.refused(cluster, as: .encrypted, .unencrypted, .forged, .replayed)
        cluster.perform(.leave(host))
        cluster.run(for: .seconds(2))
        cluster.setKeys(host, with: try Self.ring(1, mode: mode))
        cluster.perform(.start(host))
        cluster.run(for: .seconds(2))
        written += 1
        cluster.perform(.set((host + 1) % 5, written))
        cluster.run(for: .seconds(1))
        #expect(cluster.running.allSatisfy { cluster.stamp(of: $0).value == written }, "\(mode), n\(host)")
      }
    }
    #expect(refused + Self.refused(cluster, as: .encrypted, .unencrypted, .forged, .replayed) == 0)
    // Unencrypted datagrams are now rejected.
    cluster.perform(.leave(0))
    cluster.run(for: .seconds(2))
    cluster.setKeys(0, with: try Self.ring(1, mode: .accept))
    cluster.perform(.start(0))
    cluster.run(for: .seconds(2))
    #expect(Self.refused(cluster, as: .unencrypted) > 0)
    let alarms = cluster.membershipLog.falseAlarms
    #expect(alarms.suspicions == 0)
    #expect(alarms.deaths == 0)
    try cluster.check()
  }

  /// What a mistyped secret does in a rolling restart: without this, the value would be gone with the last node.
  @Test(arguments: [EncryptionMode.require, .accept]) func `a node with a wrong key waits, and takes no writes`(
    mode: EncryptionMode
  ) throws {
    var configuration = ClusterConfiguration(seed: 5, seeds: (0..<3).map { _ in [[0], [1], [2]] })
    configuration.keys = try Self.ring(1)
    var cluster = Cluster(configuration)
    cluster.run(for: .seconds(5))
    cluster.perform(.set(0, 77))
    cluster.run(for: .seconds(5))
    cluster.perform(.leave(2))
    cluster.run(for: .seconds(5))
    cluster.perform(.rekey(2, try Self.ring(9, mode: mode)))
    cluster.perform(.start(2))
    cluster.run(for: .seconds(60))
    #expect(cluster.status(of: 2).state.waitReason != nil)
    #expect(cluster.stamp(of: 2) == .initial)
    #expect(cluster.stamp(of: 1).value == 77)
    // The right key, by SIGHUP.
    cluster.perform(.rekey(2, try Self.ring(1)))
    cluster.run(for: .seconds(20))
    #expect(cluster.status(of: 2).state.valueState == .ready)
    #expect(cluster.stamp(of: 2).value == 77)
    try cluster.check()
  }
}
