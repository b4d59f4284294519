// How many nodes a wait for all needs.
//
// With a size, that is the size, or the active members if they are more. Without one, the missing members count too,
// because they may be serving another value. Others may know of more than we do (see `NodeCount`), so a member's
// copy counts only once an ack of it has told us.

struct NodeTotal {
  /// The greatest count, be it ours or an active member's.
  private(set) var count: Int
  private let ownCount: Int
  private let activeCount: Int
  private let usesMembersCounts: Bool

  /// - Parameters:
  ///   - waitsForAll: whether a client does. Otherwise the total only goes into receipts.
  ///   - isCutOff: whether the node knows of others that it does not reach.
  init(waitsForAll: Bool, absent: AbsentMembers, isCutOff: Bool, _ context: Context) {
    let members = context.members
    // A node that leaves is no longer active, but its own copy still counts.
    activeCount = members.activeCount + (context.isActive(context.localAddress) ? 0 : 1)
    if let size = context.settings.size {
      ownCount = max(size, activeCount)
    } else {
      // A node that is cut off lacks at least one, such as a seed that it has never met.
      ownCount = activeCount + max(absent.missingCount(in: members, at: context.time), isCutOff ? 1 : 0)
    }
    usesMembersCounts = waitsForAll && context.settings.size == nil
    count = ownCount
    guard usesMembersCounts else { return }
    for index in 0..<members.count where members[index].isActive { count = max(count, total(by: members[index])) }
  }

  /// Whether this member has yet to say how many nodes it counts.
  func awaitsCount(of member: MemberEntry) -> Bool { usesMembersCounts && member.nodeCount == nil }

  /// Whether this member counts more nodes than we do. It is asked again, because its count may be out of date.
  func isAboveOwnCount(at member: MemberEntry) -> Bool { usesMembersCounts && total(by: member) > ownCount }

  private func total(by member: MemberEntry) -> Int { member.nodeCount?.total(beside: activeCount) ?? 0 }
}
