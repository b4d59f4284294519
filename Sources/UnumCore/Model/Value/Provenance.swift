// Where a stamp comes from. It travels beside the stamp, in datagrams, in members' posts and on the disk, so that no
// stamp replaces the value of a cluster to which nobody wrote it. `IdentityKeeper` has the rules.

/// The cluster of a stamp's holder, and whether the stamp was written outside any cluster.
package struct Provenance: Equatable, Sendable {
  /// Tells apart clusters that have the default name and no voters; 0 for none.
  package var identity: UInt32
  /// Whether the stamp was written at a node that never had a member, and that got a new seed afterwards.
  package var isWrittenAlone: Bool

  package init(identity: UInt32 = 0, isWrittenAlone: Bool = false) {
    self.identity = identity
    self.isWrittenAlone = isWrittenAlone
  }
}
