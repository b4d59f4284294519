package import UnumCore

/// The voters and followers of a simulated cluster, and whose disk may be lost.
package struct ConsensusRoles: Sendable {
  /// The hosts that vote. No fault takes the first voter's disk or name: if all voters had blank disks, they could
  /// bootstrap a second cluster.
  package let voters: [Int]
  package let followers: [Int]
  package var initial = Stamp.initial
  /// Whether to skip a wipe or a duplicate name that would leave the other voters without a quorum. Otherwise many
  /// clusters lose their quorum for good, and the rest of their trial tests little.
  package var sparesMajority = true
  /// Whether every new disk, initial or replacement, is a clone of one machine image (see `SimulatedDisk.image`).
  package var usesImage = false

  package init(voters: [Int], hosts: Int) {
    self.voters = voters
    followers = (0..<hosts).filter { !voters.contains($0) }
  }

  package var voterSet: VoterSet { VoterSet(voters.map(Host.name), initial: initial) }
}
