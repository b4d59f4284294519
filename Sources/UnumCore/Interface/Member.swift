// The member list as people see it in `/members`.
//
// A view adds two conclusions that the protocol has no use for: whether the member holds our stamp, and whether a dead
// member was replaced by a process with its name at another address. Rejected: keeping these in the list, where each
// change of our stamp would have to update all members.

/// One member, as this node sees it.
public struct Member: Equatable, Sendable {
  /// A label for people; two members may have the same.
  public var name: String
  /// Its UDP address, which identifies it.
  public var address: Address
  /// Its HTTP port; 0 if it has none that others can reach.
  public var httpPort: UInt16
  /// Whether it runs, as far as this node knows.
  public var status: MemberStatus
  /// Rises when it restarts or refutes a suspicion (SWIM, section 4.2).
  public var incarnation: UInt64
  /// The greatest stamp that it sent us in this incarnation; nil when it sent none.
  public var stamp: Stamp?
  /// The time since we last heard from it; nil when we never did. Zero for ourselves.
  public var lastHeard: Duration?
  /// Smoothed round-trip time; nil when it was never measured.
  public var roundTrip: Duration?
  /// Nil for ourselves and for members that are not active.
  public var convergence: Convergence?
  /// Whether it is this node.
  public var isSelf: Bool
  /// The key of the last sealed datagram that came from it; nil if none came. The owner of the node's seal fills this
  /// in.
  package var sealKey: KeyID?
}

extension Member {
  /// The views of all members, in address order.
  /// - Parameters:
  ///   - stamp: the stamp that this node holds.
  ///   - changed: since when it holds that stamp.
  static func all(in members: Membership, ourselves: Address, stamp: Stamp, since changed: Instant, at now: Instant)
    -> [Member]
  {
    let names = activeNames(in: members)
    return (0..<members.count).map { index in
      let member = members[index]
      let isSelf = member.address == ourselves
      let isReplaced = member.state == .dead && isHeld(member.name, above: member.incarnation, among: names)
      return Member(
        name: member.name, address: member.address, httpPort: member.httpPort,
        status: isReplaced ? .replaced : member.state.status, incarnation: member.incarnation,
        stamp: isSelf ? stamp : member.stamp,
        lastHeard: isSelf ? .zero : member.heard.map { max(now - $0, .zero) },
        roundTrip: member.roundTrip.estimate,
        convergence: isSelf ? nil : Convergence(of: member, against: stamp, since: changed), isSelf: isSelf)
    }
  }

  /// The names of active members with their incarnations, sorted. Without tombstones, nobody needs them.
  private static func activeNames(in members: Membership) -> [(String, UInt64)] {
    guard members.tombstones > 0 else { return [] }
    return (0..<members.count).map { members[$0] }.filter(\.isActive)
      .map { ($0.name, $0.incarnation) }
      .sorted { ($0.0, $0.1) < ($1.0, $1.1) }
  }

  /// Whether an active member has this name with a higher incarnation.
  private static func isHeld(_ name: String, above incarnation: UInt64, among names: [(String, UInt64)]) -> Bool {
    let next = Search.first(below: names.count) { (names[$0].0, names[$0].1) > (name, incarnation) }
    return next < names.count && names[next].0 == name
  }
}
