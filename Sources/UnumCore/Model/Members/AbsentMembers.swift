// Tracks who is missing from a cluster, so that the status, the alarms and a write's result all name the same nodes.
//
// The member list is not enough, because a restart empties it and tombstones expire. The address book is no help: it
// keeps retired machines for ever, and drops the members that were stopped. So we track the members that have been
// active since the cluster last had its stated size. Once the cluster is complete without a machine, that machine
// counts as retired. Without a size, the dead members are missing, and those that have dropped out of the list
// (see `FormerMembers`).

/// The members that a cluster lacks.
struct AbsentMembers: Sendable {
  /// With a size, the members that were lost since the cluster last had it. The latest loss comes first.
  private var lost: [NamedMember]
  /// Whether the cluster had its size after the last change. If so, `lost` is not used, and the next loss resets it.
  private var isComplete = false
  /// Empty with a size.
  private var former: FormerMembers

  /// - Parameters:
  ///   - expected: the result of `expected(in:)` in this node's last run.
  ///   - lostAt: as for `FormerMembers`.
  init(
    expected: [NamedMember], lostAt: (Address) -> Instant?, localAddress: Address, at now: Instant, _ settings: Settings
  ) {
    lost = settings.size == nil ? [] : expected
    isComplete = settings.size == 1
    former = FormerMembers(
      settings.size == nil ? expected : [], lostAt: lostAt, localAddress: localAddress, at: now,
      lifetime: settings.tombstoneLifetime)
  }

  // MARK: Changes of the member list

  mutating func memberArrived(_ address: Address, in members: Membership, size: Int?) {
    guard let member = members[address] else { return }
    guard let size else { return former.memberArrived(member) }
    lost.removeAll { [lost] absent in Self.takesPlace(member, of: absent, among: lost, in: members) }
    isComplete = members.activeCount >= size
  }

  /// Whether a member that arrives is the absent one, or a newcomer in its place. A member that we know from another
  /// address is neither: containers get their addresses in the order in which they start.
  private static func takesPlace(
    _ member: MemberEntry, of absent: NamedMember, among lost: [NamedMember], in members: Membership
  ) -> Bool {
    guard member.address == absent.address else { return false }
    if member.name == absent.name { return true }
    let wasMissed = lost.contains { $0.name == member.name }
    let isListedTwice = members.activeNames.count { $0 == member.name } > 1
    return !wasMissed && !isListedTwice
  }

  /// Keeps counting a dead member whose tombstone is overwritten, unless a newcomer replaces it or it runs elsewhere.
  mutating func memberDisplaced(_ dead: NamedMember, in members: Membership, size: Int?, at now: Instant) {
    guard size == nil, let name = members[dead.address]?.name, !members.activeNames.contains(dead.name) else { return }
    let isListedTwice = (0..<members.count).count { members[$0].name == name } > 1
    let wasMissed = former.missing(at: now).contains { $0.name == name }
    if isListedTwice || wasMissed { former.add(displaced: dead, at: now) }
  }

  mutating func runningClusterFound(at now: Instant) { former.runningClusterFound(at: now) }

  mutating func memberGone(_ member: MemberEntry, from members: Membership, size: Int?) {
    guard let size else { return }
    if isComplete {
      isComplete = members.activeCount >= size
      // A node that moves is listed twice for a while, so the cluster may only have seemed complete.
      if members.activeCount <= size, Namesakes(in: members).haveReplaced(member) { return }
      lost = []
    }
    lost.removeAll { $0.name == member.name && $0.address == member.address }
    // The next run may have no size, and must then not count a member that has left.
    lost.insert(NamedMember(member, parting: member.state == .left ? .leftFirst : nil), at: 0)
    if lost.count > NamedMember.maximumRemembered { lost.removeLast() }
  }

  // MARK: Queries

  /// The members that this node would miss if it started again now.
  func expected(in members: Membership, except localAddress: Address, size: Int?, at now: Instant) -> [NamedMember] {
    let peers = members.active(except: localAddress).prefix(NamedMember.maximumRemembered).compactMap { members[$0] }
    var all = unreplaced(in: members) + former.missing(at: now)
    if size != nil {
      all += peers.map { NamedMember($0) }
    } else {
      let hasLeft = members[localAddress]?.state == .left
      let left = (0..<members.count).filter { members[$0].state == .left && members[$0].address != localAddress }
      // When all nodes stop, a replacement may have left just before us.
      let namesakes = Namesakes(in: members, includingLeft: true)
      all += members.unreplacedDead.map { members[$0] }.filter { !namesakes.haveReplaced($0) }.map { NamedMember($0) }
      all += peers.map { NamedMember($0, parting: hasLeft && $0.state == .alive ? .outlivedUs : nil) }
      all += left.map { NamedMember(members[$0], parting: .leftFirst) }
    }
    return Array(all.prefix(NamedMember.maximumRemembered))
  }

  /// How many nodes a cluster without a size lacks. That takes a search of the list only if it has tombstones.
  func missingCount(in members: Membership, at now: Instant) -> Int {
    if members.tombstoneCount == 0, former.missing(at: now).isEmpty { return 0 }
    return missing(from: members, size: nil, at: now).count
  }

  /// Who is missing: the absent members, and then the other members that are listed as dead and were not replaced.
  func missing(from members: Membership, size: Int?, at now: Instant) -> MissingNodes {
    let dead = members.unreplacedDead.sorted { members[$0].since > members[$1].since }
    let deadNames = dead.map { members[$0].name }
    let leftNames = (0..<members.count).filter { members[$0].state == .left }.map { members[$0].name }
    let names = unreplaced(in: members).map(\.name) + deadNames + former.missing(at: now).map(\.name)
    return MissingNodes(names: names, size: size, activeCount: members.activeCount, left: leftNames, dead: deadNames)
  }

  /// The name of the listed or absent member at this address.
  func name(at address: Address, in members: Membership) -> String? {
    if let listed = members[address] { return listed.name }
    return unreplaced(in: members).first { $0.address == address }?.name
  }

  /// The absent members whose place no active member with the same name has taken.
  private func unreplaced(in members: Membership) -> [NamedMember] {
    if isComplete || lost.isEmpty { return [] }
    let namesakes = Namesakes(in: members)
    let activeNames = members.activeNames
    return lost.filter { absent in
      guard let listed = members[absent.address], !listed.isActive, listed.name == absent.name else {
        return !activeNames.contains(absent.name)
      }
      return !namesakes.haveReplaced(listed)
    }
  }
}

/// A member's name, and the address at which the member was last active.
package struct NamedMember: Equatable, Sendable {
  /// An orderly stop that has parted a node from the member. It matters only without a size. The raw value is stored.
  package enum Parting: String, Sendable {
    /// The node left while the member was alive.
    case outlivedUs = "outlived"
    /// The member left.
    case leftFirst = "left"
  }

  /// How many names a node remembers. Messages show only a few, and count the other missing nodes.
  package static let maximumRemembered = 64

  package var name: String
  package var address: Address
  package var parting: Parting?

  package init(name: String, address: Address, parting: Parting? = nil) {
    self.name = name
    self.address = address
    self.parting = parting
  }

  init(_ member: MemberEntry, parting: Parting? = nil) {
    self.init(name: member.name, address: member.address, parting: parting)
  }
}
