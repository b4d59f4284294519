package import UnumCore

/// The voters and followers of a simulated cluster, and whose disk may be lost.
package struct ConsensusRoles: Sendable {
  /// The hosts that vote. The first keeps its disk and its name, or blank disks could bootstrap a new cluster.
  package let voters: [Int]
  package let followers: [Int]
  package var initial = Stamp.initial
  /// Whether a disk is wiped, or a name taken, only while the others are a quorum. Otherwise many clusters lose their
  /// quorum for good, and test little after that.
  package var sparesMajority = true
  /// Whether all new disks are clones of one directory that has never voted, at the bootstrap and as replacements.
  package var usesImage = false

  package init(voters: [Int], hosts: Int) {
    self.voters = voters
    followers = (0..<hosts).filter { !voters.contains($0) }
  }

  package var voterSet: VoterSet { VoterSet(voters.map(Host.name), initial: initial) }
}
