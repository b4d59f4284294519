// Keeps a cluster without a size from shrinking when a member drops out of the list.
//
// A restart empties the list, and a member that moves may overwrite a tombstone. A member that is down, or runs behind
// a partition, would then count no longer, and a wait for all would succeed without it. So it counts until it is back,
// for a tombstone's lifetime.
//
// A node that misses nobody and leaves in order keeps no members, and relies on the others' counts when it is back.
// Otherwise a scale-down during its stop would fail every wait for an hour.
//
// Rejected: forgetting them once a member misses nobody. That member may never have met them.

/// The members that this node has known, and no longer lists.
struct FormerMembers: Sendable {
  private struct Entry: Sendable {
    let member: NamedMember
    let expiresAt: Instant
    /// Whether a known member has its address now, so that only its name tells it.
    var isDisplaced = false
    /// Whether `member` has arrived and taken the entry's place, be it the same node or a replacement.
    var hasArrived = false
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
      let since = member.address == localAddress ? now : lostAt(member.address)
      return since.map { Entry(member: member, expiresAt: $0 + lifetime) }
    }
  }

  /// Those that still count.
  func missing(at now: Instant) -> [NamedMember] {
    entries.filter { !$0.hasArrived && now < $0.expiresAt }.map(\.member)
  }

  /// Adds a dead member whose address a known member has taken.
  mutating func add(displaced member: NamedMember, at now: Instant) {
    entries.removeAll { $0.expiresAt <= now }
    guard entries.count < NamedMember.maximumRemembered else { return }
    entries.append(Entry(member: member, expiresAt: now + lifetime, isDisplaced: true))
  }

  /// Lets a member take one place at most, because hosts may share a name.
  ///
  /// Containers get their addresses in the order in which they start. So the name ranks before the address, and the
  /// member whose address we have now may be anywhere.
  mutating func memberArrived(_ member: MemberEntry) {
    guard !entries.contains(where: { $0.hasArrived && $0.member == NamedMember(member) }) else { return }
    let open = entries.indices.filter { !entries[$0].hasArrived }
    let namesakes = open.filter { entries[$0].member.name == member.name }
    let candidates = namesakes.isEmpty ? open.filter { !entries[$0].isDisplaced } : namesakes
    let atItsAddress = candidates.first { entries[$0].member.address == member.address }
    let atOurAddress = candidates.first { entries[$0].member.address == localAddress }
    guard let index = atItsAddress ?? namesakes.first ?? atOurAddress else { return }
    entries[index] = Entry(member: NamedMember(member), expiresAt: entries[index].expiresAt, hasArrived: true)
  }
}
