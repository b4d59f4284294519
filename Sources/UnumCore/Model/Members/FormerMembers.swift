// Keeps a cluster without a size from shrinking when a member drops out of the list.
//
// A restart empties the list, and a member that moves may overwrite a tombstone. A member that is down, or runs behind
// a partition, would then count no longer, and a wait for all would succeed without it. So it counts until it is back,
// for a tombstone's lifetime.
//
// Members that outlived our orderly stop may have been retired or recreated since, which must not fail every wait for
// an hour. So any newcomer takes the place of one, and if we find the cluster running, we rely on its members' counts.
//
// Rejected: relying on them for all members. They may never have met one that died.

/// The members that this node has known, and no longer lists.
struct FormerMembers: Sendable {
  private struct Entry: Sendable {
    let member: NamedMember
    var expiresAt: Instant
    /// Whether a known member has its address now, so that only its name tells it.
    var isDisplaced = false
    /// Whether `member` has taken the entry's place, or had left. The entry then only shows that it is no newcomer.
    var isSettled = false
  }

  private var entries: [Entry]
  private let localAddress: Address
  private let lifetime: Duration

  /// - Parameter lostAt: when the member at another address than ours was lost; nil if it has left, or is forgotten.
  init(
    _ members: [NamedMember], lostAt: (Address) -> Instant?, localAddress: Address, at now: Instant, lifetime: Duration
  ) {
    self.localAddress = localAddress
    self.lifetime = lifetime
    entries = members.compactMap { member in
      if member.parting == .leftFirst { return Entry(member: member, expiresAt: now, isSettled: true) }
      let since = member.address == localAddress ? now : lostAt(member.address)
      return since.map { Entry(member: member, expiresAt: $0 + lifetime) }
    }
  }

  /// Those that still count.
  func missing(at now: Instant) -> [NamedMember] {
    entries.filter { !$0.isSettled && now < $0.expiresAt }.map(\.member)
  }

  /// Adds a dead member whose address a known member has taken.
  mutating func add(displaced member: NamedMember, at now: Instant) {
    entries.removeAll { $0.expiresAt <= now }
    guard entries.count < NamedMember.maximumRemembered else { return }
    entries.append(Entry(member: member, expiresAt: now + lifetime, isDisplaced: true))
  }

  /// Stops counting those that outlived us, because a member that was running before us knows what became of them.
  mutating func runningClusterFound(at now: Instant) {
    for index in entries.indices where entries[index].member.parting == .outlivedUs { entries[index].expiresAt = now }
  }

  /// Lets a member take one place at most, because hosts may share a name.
  ///
  /// Containers get their addresses in the order in which they start. So the name ranks before the address, and the
  /// member whose address we have now may be anywhere.
  mutating func memberArrived(_ member: MemberEntry) {
    let met = entries.filter { $0.isSettled && $0.member.name == member.name }
    guard !met.contains(where: { $0.member.address == member.address }) else { return }
    let open = entries.indices.filter { !entries[$0].isSettled }
    let namesakes = open.filter { entries[$0].member.name == member.name }
    let isNewcomer = met.isEmpty && namesakes.isEmpty
    let candidates = isNewcomer ? open.filter { !entries[$0].isDisplaced } : namesakes
    let atItsAddress = candidates.first { entries[$0].member.address == member.address }
    let atOurAddress = candidates.first { entries[$0].member.address == localAddress }
    let perhapsRetired = candidates.first { entries[$0].member.parting == .outlivedUs }
    guard let index = atItsAddress ?? namesakes.first ?? atOurAddress ?? perhapsRetired else { return }
    entries[index] = Entry(member: NamedMember(member), expiresAt: entries[index].expiresAt, isSettled: true)
  }
}
