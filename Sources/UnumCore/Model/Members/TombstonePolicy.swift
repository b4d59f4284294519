// When tombstones are removed from the member list.
//
// A tombstone keeps late rumours from bringing a dead member back, so it must outlive them. It is removed after its
// lifetime, or earlier if a newcomer needs its place. We never evict our own record or an active member, or a flood of
// newcomers could push the cluster out of the list.

struct TombstonePolicy {
  private let localAddress: Address
  private let lifetime: Duration
  private let capacity: Int
  private let ceiling: UInt64

  /// - Parameter ceiling: the highest incarnation that we accept from others.
  init(localAddress: Address, _ settings: Settings, ceiling: UInt64) {
    self.localAddress = localAddress
    self.ceiling = ceiling
    lifetime = settings.tombstoneLifetime
    capacity = settings.maximumMembers
  }

  /// Evicts the oldest tombstone if the list is full, and returns whether there is room for one more member.
  func makeRoom(in members: inout Membership) -> Bool {
    guard members.count >= capacity else { return true }
    let tombstones = (0..<members.count).filter { mayRemove(members[$0]) }
    guard let oldest = tombstones.min(by: { members[$0].since < members[$1].since }) else { return false }
    members.remove(at: oldest)
    return true
  }

  /// Removes the tombstones whose lifetime is over, and returns them.
  func forgetExpired(in members: inout Membership, at now: Instant) -> [MemberEntry] {
    guard members.tombstoneCount > 0 else { return [] }
    var forgotten: [MemberEntry] = []
    for index in (0..<members.count).reversed() where mayRemove(members[index]) {
      guard isExpired(members[index], at: now) else { continue }
      forgotten.append(members[index])
      members.remove(at: index)
    }
    return forgotten
  }

  private func mayRemove(_ member: MemberEntry) -> Bool { !member.isActive && member.address != localAddress }

  private func isExpired(_ member: MemberEntry, at now: Instant) -> Bool {
    // A tombstone with an implausibly high incarnation expires early. It would outrank the member's next process, and
    // keep that process out of the list.
    let isImplausible = member.incarnation > ceiling
    let age = now - member.since
    if isImplausible, age > TombstonePolicy.implausibleLifetime { return true }
    return age > lifetime
  }

  /// The lifetime of a tombstone with an implausible incarnation: longer than rumours travel, but far below an hour.
  private static let implausibleLifetime: Duration = .seconds(60)
}
