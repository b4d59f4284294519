// Who votes in a simulated cluster, and whose disk may be lost.

package import UnumCore

/// The hosts of a cluster with voters.
package struct ConsensusRoles: Sendable {
  /// The first of them never loses its disk, and no other host takes its name. Blank disks under all names would
  /// bootstrap a new cluster, as they are meant to.
  package let voters: [Int]
  package let followers: [Int]
  package var initial = Stamp.initial
  /// Whether a disk is wiped, or a name taken, only while the others are a majority. If not, many clusters lose theirs
  /// for good, and show little after that.
  package var sparesMajority = true

  package init(voters: [Int], hosts: Int) {
    self.voters = voters
    followers = (0..<hosts).filter { !voters.contains($0) }
  }

  package var voterSet: VoterSet { VoterSet(voters.map(Host.name), initial: initial) }
}
