// Distinguishes a member that has restarted at another address from one that only shared its name with others.

/// The active members that have the names of dead or departed ones.
struct Namesakes {
  /// A summary of the active members with one name. The initial values mean that there are none.
  private struct Entry {
    let name: String
    var highestIncarnation: UInt64 = 0
    var earliestActiveSince = Instant.distantFuture
  }

  /// One entry for each tombstone, sorted by name. If a name occurs twice, only its first entry is filled in and read.
  private var entries: [Entry] = []

  /// - Parameter includingLeft: whether members that have left count as if they were still active.
  init(in members: Membership, includingLeft: Bool = false) {
    guard members.tombstoneCount > 0 else { return }
    let indices = 0..<members.count
    let tombstoneNames = indices.filter { !members[$0].isActive }.map { members[$0].name }
    entries = tombstoneNames.sorted().map { Entry(name: $0) }
    for memberIndex in indices where members[memberIndex].state != .dead {
      let member = members[memberIndex]
      guard member.isActive || includingLeft else { continue }
      guard let index = index(of: member.name) else { continue }
      entries[index].highestIncarnation = max(entries[index].highestIncarnation, member.incarnation)
      entries[index].earliestActiveSince = min(entries[index].earliestActiveSince, member.activeSince)
    }
  }

  /// Whether a later process has taken over this inactive member's name. If the member still responded after a namesake
  /// was listed, the two ran at the same time, and are different nodes.
  func haveReplaced(_ member: MemberEntry) -> Bool {
    guard let index = index(of: member.name) else { return false }
    let bothListedAt = max(member.lifespan.start, entries[index].earliestActiveSince)
    let ranAlongside = member.lifespan.end > bothListedAt
    return entries[index].highestIncarnation > member.incarnation && !ranAlongside
  }

  private func index(of name: String) -> Int? {
    let index = BinarySearch.first(below: entries.count) { entries[$0].name >= name }
    guard index < entries.count, entries[index].name == name else { return nil }
    return index
  }
}
