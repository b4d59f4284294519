// Keeps a restart from shrinking a cluster that has no size.
//
// A restart empties the member list. A member that is down, or runs behind a partition, would then count no longer, and
// a wait for all would succeed without it. So the members of the last run count until they are back, for as long as a
// tombstone would.
//
// A node that leaves in order keeps only those that it misses, and relies on the others' counts when it is back.
// Otherwise a scale-down during its stop would fail every wait for an hour.
//
// Rejected: forgetting them once a member misses nobody. That member may never have met them.

/// The members of this node's last run that it has not met again.
struct FormerMembers: Sendable {
  private struct Entry: Sendable {
    let member: NamedMember
    let expiresAt: Instant
    /// The address of the member that has taken its place: the same node, or a replacement.
    var successor: Address?
  }

  private var entries: [Entry]
  private let localAddress: Address

  /// - Parameter lostAt: when the member at this address was lost; nil if it has left, or this node has the address.
  init(
    _ members: [NamedMember], lostAt: (Address) -> Instant?, localAddress: Address, at now: Instant, lifetime: Duration
  ) {
    self.localAddress = localAddress
    entries = members.compactMap { member in
      let since = member.address == localAddress ? now : lostAt(member.address)
      return since.map { Entry(member: member, expiresAt: $0 + lifetime) }
    }
  }

  /// Those that still count.
  func missing(at now: Instant) -> [NamedMember] {
    entries.isEmpty ? [] : entries.filter { $0.successor == nil && now < $0.expiresAt }.map(\.member)
  }

  /// Lets a member take one place at most, because hosts may share a name.
  ///
  /// Containers get their addresses in the order in which they start. So the name ranks before the address, and the
  /// member whose address we have now may be anywhere.
  mutating func memberArrived(_ member: MemberEntry) {
    guard !entries.contains(where: { $0.successor == member.address }) else { return }
    let open = entries.indices.filter { entries[$0].successor == nil }
    let namesakes = open.filter { entries[$0].member.name == member.name }
    let atItsAddress = (namesakes.isEmpty ? open : namesakes).first { entries[$0].member.address == member.address }
    let atOurAddress = open.first { entries[$0].member.address == localAddress }
    guard let index = atItsAddress ?? namesakes.first ?? atOurAddress else { return }
    entries[index].successor = member.address
    if open.count == 1 { entries = [] }
  }
}
