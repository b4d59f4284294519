// Tells a member that has restarted at another address from one that only shared its name with others.

/// The active members that have the names of dead or departed ones.
struct Namesakes {
  private struct Entry {
    let name: String
    var highestIncarnation: UInt64 = 0
    var firstListed = Instant.distantFuture
  }

  /// Sorted by name. Only the first entry of each name is used.
  private var entries: [Entry] = []

  init(in members: Membership) {
    guard members.tombstones > 0 else { return }
    let all = 0..<members.count
    entries = all.filter { !members[$0].isActive }.map { members[$0].name }.sorted().map { Entry(name: $0) }
    for member in all.lazy.map({ members[$0] }) where member.isActive {
      guard let index = index(of: member.name) else { continue }
      entries[index].highestIncarnation = max(entries[index].highestIncarnation, member.incarnation)
      entries[index].firstListed = min(entries[index].firstListed, member.activeSince)
    }
  }

  /// Whether a later process has this inactive member's name, and the member has not answered since any was listed.
  func haveReplaced(_ member: MemberEntry) -> Bool {
    guard let index = index(of: member.name) else { return false }
    let hasAnswered = member.lifespan.end > max(member.lifespan.start, entries[index].firstListed)
    return entries[index].highestIncarnation > member.incarnation && !hasAnswered
  }

  private func index(of name: String) -> Int? {
    let index = BinarySearch.first(below: entries.count) { entries[$0].name >= name }
    return index < entries.count && entries[index].name == name ? index : nil
  }
}
