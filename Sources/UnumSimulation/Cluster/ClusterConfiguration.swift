package import UnumCore

/// The initial state of a cluster: its seed, its network, and what each host starts with.
package struct ClusterConfiguration: Sendable {
  package var seed: UInt64
  package var conditions = NetworkConditions.lan
  /// The settings of every host; only the names of its seeds come from `seeds`.
  package var settings = Settings()
  /// For each host, the hosts that each of its seeds' names resolves to.
  package var seeds: [[[Int]]]
  /// The hosts that have a disk.
  package var disks: [Int] = []
  /// The voters, which get disks too, and the followers; nil without voters.
  package var roles: ConsensusRoles?
  /// How far each host's wall clock is ahead; a host without an entry has the right time.
  package var clockOffsets: [Duration] = []
  /// The keys that all hosts encrypt with.
  package var keys: KeyRing<SimulatedKey>?
  /// Whether `TraceReplayCheck` can run the processes again. It takes memory for each host.
  package var isRecorded = false

  package init(seed: UInt64, seeds: [[[Int]]]) {
    self.seed = seed
    self.seeds = seeds
  }

  /// Configures this many hosts, which know the first one by name.
  package init(seed: UInt64, hosts: Int) {
    self.init(seed: seed, seeds: ClusterConfiguration.joiningFirst(hosts))
  }

  /// The seeds of this many hosts that know the first one by name.
  static func joiningFirst(_ hosts: Int) -> [[[Int]]] {
    let seedForFirstHost = [0]
    return (0..<hosts).map { host in
      if host == 0 { return [] }
      return [seedForFirstHost]
    }
  }
}
