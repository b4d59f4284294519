// The dumb twin of the rules for claims about members, written in the same way as `TwinValue`. `TwinMemberTests`
// compares the real node with it.

/// A claim about a member.
struct TwinClaim: Equatable {
  /// 0 alive, 1 suspect, 2 dead, 3 left: "the order is (incarnation, state)".
  var incarnation: Int
  var state: Int

  var accuses: Bool { state == 1 || state == 2 }
  var isActive: Bool { state == 0 || state == 1 }

  func outranks(_ other: TwinClaim) -> Bool {
    if incarnation > other.incarnation { return true }
    if incarnation < other.incarnation { return false }
    return state > other.state
  }
}

/// Who makes the claim.
enum TwinSender: CaseIterable {
  /// The member itself, from its own address.
  case itself
  /// Another active member.
  case member
  /// Somebody who is not a member.
  case unverifiedPeer
}

/// What one node holds about one other member.
struct TwinMember: Equatable {
  /// Nil while the member is unknown.
  var held: TwinClaim?

  /// What a claim causes besides the new record.
  struct Reply: Equatable {
    /// The sayer must hear what we hold: an accusation older than what we hold gets what we hold in response. The
    /// words do not say whether a suspicion is older than the death of the same incarnation. It needs no response:
    /// news of the death is on its way to everybody as it is, and each suspicion of a real death would cost a packet
    /// more.
    var tellsWhatIsHeld = false
    /// The member itself must be asked: "not believed but asked", and "a verifying ping".
    var asks = false
  }

  /// - Parameter limit: our effective clock plus a day. Above it, only a first-hand record is accepted.
  mutating func merge(_ claim: TwinClaim, from sayer: TwinSender, limit: Int) -> Reply {
    switch sayer {
    case .unverifiedPeer:
      // "Nothing else is merged."
      return Reply()
    case .itself:
      // With the right cookie a datagram is first-hand wherever it comes from: a sender that never responded has
      // none, and draws nothing with a short datagram.
      guard held != nil else { return Reply() }
      take(claim)
      return Reply()
    case .member:
      // Not in the words: others may repeat what the member said itself, or a node whose clock is behind would accept
      // nothing.
      if claim.incarnation > limit, claim.incarnation > held?.incarnation ?? 0 { return Reply(asks: true) }
      // "What a member tells of an unknown address is a hint." A member that is gone here counts as unknown.
      guard let held else { return Reply(asks: claim.isActive) }
      let isAliveElsewhere = claim.state == 0 && claim.incarnation == held.incarnation
      if !held.isActive, claim.isActive, claim.outranks(held) || isAliveElsewhere { return Reply(asks: true) }
      let isOlder = held.incarnation > claim.incarnation || held.state == 3 && held.outranks(claim)
      take(claim)
      return Reply(tellsWhatIsHeld: isOlder && claim.accuses)
    }
  }

  /// It responded to our nonce at its address, so the node accepts its record, whatever it was before.
  mutating func acks(_ incarnation: Int) { take(TwinClaim(incarnation: incarnation, state: 0)) }

  private mutating func take(_ claim: TwinClaim) {
    guard let before = held else {
      held = claim
      return
    }
    guard claim.outranks(before) else { return }
    held = claim
    // "A rumour of death about a member that we hold alive makes it suspect here", and a suspect stays one: "only our
    // own timer declares death".
    if claim.state == 2, before.isActive { held?.state = 1 }
  }
}

/// What a node says of itself while it is not leaving (a leaving node says left instead of alive).
struct TwinSelf: Equatable {
  var incarnation: Int

  /// The words say "always", but a claim of 2^61 or more is not outbid: it would spend what later refutations need.
  static let highestOutbid = (1 << 61) - 1

  /// "A member always outbids every record of itself that it did not make", "a leaving member with left": whatever
  /// outranks what it says itself. A goodbye outranks the accusations of its own incarnation as it is.
  mutating func merge(_ claim: TwinClaim, from sayer: TwinSender, isLeaving: Bool = false) {
    guard sayer == .member, claim.incarnation <= TwinSelf.highestOutbid else { return }
    let own = TwinClaim(incarnation: incarnation, state: isLeaving ? 3 : 0)
    if claim.outranks(own) { incarnation = claim.incarnation + 1 }
  }
}
