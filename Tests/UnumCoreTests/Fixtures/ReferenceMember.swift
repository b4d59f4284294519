// A reference model of the rules for claims about members. Like `ReferenceValue`, it shares no code with the
// core. `ReferenceMemberTests` compares the real node with it.

/// A member's state. Within one incarnation, a later case outranks an earlier one.
enum ReferenceState: Comparable, CaseIterable {
  case alive, suspect, dead, left
}

/// A claim about a member.
struct ReferenceClaim: Equatable {
  var incarnation: Int
  var state: ReferenceState

  var isAccusation: Bool { state == .suspect || state == .dead }
  var isActive: Bool { state == .alive || state == .suspect }

  func outranks(_ other: ReferenceClaim) -> Bool {
    if incarnation > other.incarnation { return true }
    if incarnation < other.incarnation { return false }
    return state > other.state
  }
}

/// Who makes the claim.
enum ReferenceSender: CaseIterable {
  /// The member itself, from its own address.
  case itself
  /// Another active member.
  case member
  /// Somebody who is not a member.
  case unverifiedPeer
}

/// What one node holds about one other member.
struct ReferenceMember: Equatable {
  /// Nil while the member is unknown.
  var held: ReferenceClaim?

  /// What the node must send because of a claim.
  enum Reaction {
    case nothing
    /// The record that we hold, to the sender of an outdated accusation.
    case correctSender
    /// A ping, because we believe this claim only from the member itself.
    case pingMember
  }

  /// - Parameter ceiling: our effective clock plus a day. Above it, only a first-hand record is accepted.
  mutating func merge(_ claim: ReferenceClaim, from sender: ReferenceSender, ceiling: Int) -> Reaction {
    switch sender {
    case .unverifiedPeer:
      return .nothing
    case .itself:
      // We do not know the cookie of an unknown member, so it counts as an unverified peer.
      if held != nil { accept(claim) }
      return .nothing
    case .member:
      return mergeSecondHand(claim, ceiling: ceiling)
    }
  }

  /// The member has responded to our nonce at its address, so we accept its record even if it was unknown.
  mutating func ackReceived(incarnation: Int) { accept(ReferenceClaim(incarnation: incarnation, state: .alive)) }

  private mutating func mergeSecondHand(_ claim: ReferenceClaim, ceiling: Int) -> Reaction {
    let isAboveCeiling = claim.incarnation > ceiling
    guard let held else {
      if isAboveCeiling || claim.isActive { return .pingMember }
      return .nothing
    }

    // The incarnation that we hold is exempt from the ceiling. Otherwise a node whose clock is behind would accept no
    // rumour about the member.
    if isAboveCeiling, claim.incarnation > held.incarnation { return .pingMember }

    // A rumour alone never brings a member back.
    if !held.isActive, claim.isActive {
      let isAliveElsewhere = claim.state == .alive && claim.incarnation == held.incarnation
      if claim.outranks(held) || isAliveElsewhere { return .pingMember }
    }

    accept(claim)

    // We correct a sender that accuses an earlier incarnation, or a member that has left. A sender that has only missed
    // a death is not corrected, because that news spreads anyway.
    let missedGoodbye = held.state == .left && held.outranks(claim)
    let isOutdated = claim.incarnation < held.incarnation || missedGoodbye
    if isOutdated, claim.isAccusation { return .correctSender }
    return .nothing
  }

  private mutating func accept(_ claim: ReferenceClaim) {
    guard let before = held else {
      held = claim
      return
    }
    guard claim.outranks(before) else { return }
    held = claim
    // A rumour of death only makes an active member suspect. Only our own timer declares a death.
    if claim.state == .dead, before.isActive { held?.state = .suspect }
  }
}

/// A node's own incarnation.
struct ReferenceSelf: Equatable {
  var incarnation: Int

  /// To *outbid* a claim is to take the incarnation after it. Claims above this limit are ignored, because outbidding
  /// them would use up the incarnations that later refutations need.
  static let highestOutbid = (1 << 61) - 1

  /// The node outbids every claim of a member that outranks the node's own record.
  mutating func merge(_ claim: ReferenceClaim, from sender: ReferenceSender, isLeaving: Bool = false) {
    guard sender == .member, claim.incarnation <= ReferenceSelf.highestOutbid else { return }
    let own = ReferenceClaim(incarnation: incarnation, state: isLeaving ? .left : .alive)
    if claim.outranks(own) { incarnation = claim.incarnation + 1 }
  }
}
