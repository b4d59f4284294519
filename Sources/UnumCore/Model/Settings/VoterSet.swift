// The voter set. The operator states it, and it never changes: nodes with different voter lists belong to different
// clusters. Quorums cannot come from the member list, because both sides of a partition would find a majority among the
// members that they still list.

/// The voters of a cluster, and the stamp that they begin with.
package struct VoterSet: Equatable, Sendable {
  /// The voters' names, sorted by their bytes. A name's position is the number of its seat.
  package let names: [String]
  package let initial: Stamp

  /// The allowed numbers of voters. An even number tolerates no more failures than the odd number below it, and a
  /// disk's record has room for five.
  package static let sizes = [1, 3, 5]

  /// Takes one, three or five different names, in any order.
  package init(_ names: [String], initial: Stamp = .initial) {
    precondition(VoterSet.sizes.contains(names.count), "there are \(names.count) voters")
    self.names = names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    self.initial = initial
  }

  package var majority: Int { names.count / 2 + 1 }

  /// The seat of the voter with this name; nil if it does not vote.
  package func seat(of name: String) -> Int? { names.firstIndex(of: name) }
}
