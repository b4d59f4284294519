// Keeps a cluster without a size from shrinking when a member drops out of the list.
//
// A restart empties the list, and a member that moves may overwrite a tombstone. A member that is down, or runs behind
// a partition, would then count no longer, and a wait for all would succeed without it. So it counts until it is back,
// for a tombstone's lifetime.
//
// Members that outlived our orderly stop may have been retired or recreated since, which must not fail every wait for
// an hour. So any newcomer takes the place of one, and if we find the cluster running, we rely on its members' counts.
//
// A member is lost from the count if no disk has it, and no running node that states a `NodeCount` has seen it go. That
// happens if the others were all replaced since, or were killed within 0.1 s of its joining.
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
  private var hasMetMember = false
  private let localAddress: Address
  private let lifetime: Duration

  /// - Parameter lostAt: when the member at an address was lost; nil if another has had that address since. Its
  ///   lifetime then begins anew.
  init(
    _ members: [NamedMember], lostAt: (Address) -> Instant?, localAddress: Address, at now: Instant, lifetime: Duration
  ) {
    self.localAddress = localAddress
    self.lifetime = lifetime
    entries = members.map { member in
      if member.parting == .leftFirst { return Entry(member: member, expiresAt: now, isSettled: true) }
      return Entry(member: member, expiresAt: (lostAt(member.address) ?? now) + lifetime)
    }
  }

  /// Those that still count. Once we have met a member, they have no `parting`: the cluster that the next run finds may
  /// know of them only through us.
  func missing(at now: Instant) -> [NamedMember] {
    let members = entries.filter { !$0.isSettled && now < $0.expiresAt }.map(\.member)
    return hasMetMember ? members.map { NamedMember(name: $0.name, address: $0.address) } : members
  }

  /// Adds a dead member whose address a known member has taken.
  mutating func add(displaced member: NamedMember, at now: Instant) {
    entries.removeAll { $0.expiresAt <= now || ($0.isSettled && $0.member.name == member.name) }
    guard entries.count < NamedMember.maximumRemembered else { return }
    entries.append(Entry(member: member, expiresAt: now + lifetime, isDisplaced: true))
  }

  /// Stops counting those that outlived us, because a member that was running before us knows what became of them.
  mutating func runningClusterFound(at now: Instant) {
    for index in entries.indices where entries[index].member.parting == .outlivedUs { entries[index].expiresAt = now }
  }

  /// Stops counting the one member whose place this one takes. It takes one at most, because hosts may share a name.
  ///
  /// A known name takes only a namesake's place, because containers get their addresses in the order in which they
  /// start. A newcomer replaces the member at its address, or else the one at ours, or else one that outlived us.
  mutating func memberArrived(_ member: MemberEntry) {
    hasMetMember = true
    let settledNamesakes = entries.filter { $0.isSettled && $0.member.name == member.name }
    guard !settledNamesakes.contains(where: { $0.member.address == member.address }) else { return }
    let vacant = entries.indices.filter { !entries[$0].isSettled }
    let namesakes = vacant.filter { entries[$0].member.name == member.name }
    let isNewcomer = settledNamesakes.isEmpty && namesakes.isEmpty
    let candidates = isNewcomer ? vacant.filter { !entries[$0].isDisplaced } : namesakes
    let atItsAddress = candidates.first { entries[$0].member.address == member.address }
    let atOurAddress = candidates.first { entries[$0].member.address == localAddress }
    let perhapsRetired = candidates.first { entries[$0].member.parting == .outlivedUs }
    guard let index = atItsAddress ?? namesakes.first ?? atOurAddress ?? perhapsRetired else { return }
    entries[index] = Entry(member: NamedMember(member), expiresAt: entries[index].expiresAt, isSettled: true)
  }
}
