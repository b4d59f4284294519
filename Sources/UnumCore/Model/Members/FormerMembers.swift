// Keeps a restart from shrinking a cluster that has no size.
//
// A restart empties the member list. A member that is down, or runs behind a partition, would then count no longer, and
// a wait for all would succeed without it. So the members of the last run count until they are back, for as long as a
// tombstone would.
//
// One of them may have left in order while we were down. Only a *witness* can tell us: a member that ran all that time.
//
// Rejected: believing any member that misses nobody. It may have restarted too, on an older disk or an empty one.

/// The members of this node's last run that it has not met again.
struct FormerMembers: Sendable {
  private struct Entry: Sendable {
    let member: NamedMember
    let expiresAt: Instant
    /// The address of the member that has taken its place: the same node, or a replacement.
    var successor: Address?
  }

  private var entries: [Entry]

  /// - Parameter lostAt: when the member at this address was lost, if that is known.
  init(_ members: [NamedMember], lostAt: (Address) -> Instant?, at now: Instant, lifetime: Duration) {
    entries = members.map { Entry(member: $0, expiresAt: (lostAt($0.address) ?? now) + lifetime) }
  }

  var isEmpty: Bool { entries.isEmpty }

  /// Those that still count. None has an incarnation, because none was active in this run.
  func missing(at now: Instant) -> [NamedMember] {
    let missing = entries.filter { $0.successor == nil && now < $0.expiresAt }
    return missing.map { NamedMember(name: $0.member.name, address: $0.member.address) }
  }

  /// Lets a member take one place at most, because hosts may share a name. The name ranks before the address, because
  /// containers get their addresses in the order in which they start.
  mutating func memberArrived(_ member: MemberEntry) {
    guard !entries.contains(where: { $0.successor == member.address }) else { return }
    let open = entries.indices.filter { entries[$0].successor == nil }
    let namesakes = open.filter { entries[$0].member.name == member.name }
    let candidates = namesakes.isEmpty ? open : namesakes
    guard let index = candidates.first(where: { entries[$0].member.address == member.address }) ?? namesakes.first
    else { return }
    entries[index].successor = member.address
  }

  /// Forgets those whose end the sender has witnessed, if it lists the same members as we do and misses nobody.
  mutating func ackReceived(_ ack: Message, in members: Membership, at now: Instant, lifetime: Duration) {
    if !entries.contains(where: { $0.successor == nil && now < $0.expiresAt }) { return entries.removeAll() }
    guard let count = ack.nodeCount, count <= members.activeCount, ack.digest == members.digest else { return }
    // An incarnation is the time of the start. Whom a member has not seen for a tombstone's lifetime counts nowhere.
    if ack.clock > ack.sender.incarnation + UInt64(lifetime.microseconds) { return entries.removeAll() }
    // The same process as in our last run knew those that were active then, but may have joined after the others died.
    let earlier = entries.first { $0.member.address == ack.sender.address }
    guard earlier?.member.incarnation == ack.sender.incarnation else { return }
    entries.removeAll { $0.successor == nil && $0.member.incarnation != nil }
  }
}
