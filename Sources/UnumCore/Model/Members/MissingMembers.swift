// Works out who is missing from a cluster, so that a status, an alarm or a write's result can name them.
//
// The member list has the names of those that died or left lately. After a restart, or once a tombstone has expired,
// the node remembers only their addresses.

struct MissingMembers {
  /// The listed members that are dead or have left, and were not replaced; the latest first.
  let names: [String]
  /// Where members that are not listed were last seen; the latest first.
  let addresses: [Address]

  /// How many members a message names. More would make it too long to read.
  static let maximumNamed = 8

  /// - Parameters:
  ///   - lost: the addresses of lost members, the latest first.
  ///   - size: how many members there should be. Retired hosts stay among the lost ones, so we take only as many
  ///     addresses as the list leaves unexplained. Without a size, we take all.
  init(from members: Membership, lost: [Address], size: Int?) {
    let namesakes = Namesakes(in: members)
    var gone = (0..<members.count).filter { !members[$0].isActive && !namesakes.haveReplaced(members[$0]) }
    gone.sort { members[$0].since > members[$1].since }
    names = gone.map { members[$0].name }
    let unlisted = lost.filter { !members.contains($0) }
    if let size {
      let unexplainedCount = max(size - members.activeCount - gone.count, 0)
      addresses = Array(unlisted.prefix(unexplainedCount))
    } else {
      addresses = unlisted
    }
  }
}
