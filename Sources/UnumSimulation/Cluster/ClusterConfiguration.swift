package import UnumCore

/// The initial state of a cluster: its random seed, its network, and what each host starts with.
package struct ClusterConfiguration: Sendable {
  package var seed: UInt64
  package var conditions = NetworkConditions.lan
  /// The settings of every host. `Settings.seeds` is replaced by a name for each of the host's `seeds`.
  package var settings = Settings()
  /// Each host has a list of seed names, and each name resolves to a list of hosts: `seeds[host][nameIndex]`.
  package var seeds: [[[Int]]]
  /// The end of every seed's name. Identities are hashes of these names, so it decides whose proposal is the least.
  package var domain = ""
  /// The hosts that have a disk.
  package var disks: [Int] = []
  /// The voters, which get disks too, and the followers; nil without voters.
  package var roles: ConsensusRoles?
  /// How far each host's wall clock is ahead; a host without an entry has the right time.
  package var clockOffsets: [Duration] = []
  /// The keys that all hosts encrypt with.
  package var keys: KeyRing<SimulatedKey>?

  package init(seed: UInt64, seeds: [[[Int]]]) {
    self.seed = seed
    self.seeds = seeds
  }

  /// Configures this many hosts. Host 0 is the seed of all the others.
  package init(seed: UInt64, hosts: Int) {
    self.init(seed: seed, seeds: ClusterConfiguration.joiningFirst(hosts))
  }

  /// The `seeds` of a cluster in which host 0 is the seed of all the others.
  static func joiningFirst(_ hosts: Int) -> [[[Int]]] {
    let onlyHostZero = [0]
    return (0..<hosts).map { host in
      if host == 0 { return [] }
      return [onlyHostZero]
    }
  }
}
