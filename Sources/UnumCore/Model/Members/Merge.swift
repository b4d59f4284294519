// Merging a claim about a member: one pure function from the record held, the claim and its sender to a change.
//
// A claim replaces another if it has a higher incarnation, or the same incarnation and a worse state (SWIM, section
// 4.2). Five rules apply on top of that order. A death that others report becomes a suspicion (see `Suspicion`). A
// report of life is only a hint: if others say that a node is running, and we do not list it or list it as gone, we
// check for ourselves (see `Verifications`). An incarnation that no clock can have reached is not merged when others
// claim it: we ping the member, because only it could have claimed that. A sender that accuses a member that has left
// missed the announcement, and we tell it. And a tombstone of an unknown member is dropped, or tombstones would never
// expire: each node that forgot one would learn it again from a node that still lists it.

/// The result of merging a claim.
enum Merge: Equatable, Sendable {
  /// It says nothing new.
  case known
  /// Its sender lacks the record that we hold, and should be told.
  case outdated
  /// It is older than the record held, but merely says that the member is alive: its sender need not be told.
  case outdatedButAlive
  /// Its incarnation is higher than we accept from others: we ping the member.
  case implausible
  /// It is about an unlisted member at an address that our datagrams cannot reach.
  case unreachable
  /// The sender says that a member is running, but we do not list it, or list it as dead or left: we check for
  /// ourselves.
  case hint
  /// A new member, reported by itself.
  case newcomer
  /// The member is alive, at a higher incarnation.
  case alive
  /// The member tells us its name and its HTTP port, which we had only from an earlier incarnation.
  case introduced
  /// The member becomes suspect, or suspect at a higher incarnation.
  case suspect(isConfirmed: Bool)
  /// One more member accuses a suspect.
  case confirmed(by: Address)
  /// Another member declared a suspect dead.
  case confirmedFully
  /// A member that is already dead or left here died in a later incarnation, which we then list as dead.
  case stillDead
  /// It left gracefully.
  case left

  /// - Parameters:
  ///   - claim: about a member that is not ourselves.
  ///   - held: the record that we hold of it; nil when it is not in the list.
  ///   - isOwnWord: the claim comes from the member itself, with its cookie or in answer to our nonce.
  ///   - ceiling: the highest incarnation that we accept from others.
  ///   - isReachable: whether our datagrams can arrive at the member's address.
  init(_ claim: Record, over held: Record?, isOwnWord: Bool, ceiling: UInt64, isReachable: Bool) {
    // If we hold that incarnation, it came from the member itself, and our own clock may be wrong.
    if !isOwnWord, claim.incarnation > max(ceiling, held?.incarnation ?? 0) {
      self = .implausible
    } else if let held {
      self = Merge.over(held, claim, isOwnWord: isOwnWord)
    } else if claim.state >= .dead {
      self = .known
    } else {
      // A member may mention a neighbour that we can't reach, and which would never leave our list.
      self = isOwnWord ? .newcomer : isReachable ? .hint : .unreachable
    }
  }

  private static func over(_ held: Record, _ claim: Record, isOwnWord: Bool) -> Merge {
    let isAccusation = claim.state == .suspect || claim.state == .dead
    // A sender that missed the leave would list the member as dead until it forgets the member.
    let missedLeave = isAccusation && held.state == .left && claim.incarnation == held.incarnation
    if claim.incarnation < held.incarnation || missedLeave {
      return claim.state == .alive ? .outdatedButAlive : .outdated
    }
    switch claim.state {
    case .alive:
      if !isOwnWord, held.state >= .dead { return .hint }
      if claim.outranks(held) { return .alive }
      let isSame = claim.name == held.name && claim.httpPort == held.httpPort
      return isOwnWord && !isSame ? .introduced : .known
    case .suspect:
      if claim.outranks(held) { return held.state >= .dead ? .hint : .suspect(isConfirmed: false) }
      guard held.state == .suspect, let accuser = claim.accuser else { return .known }
      return .confirmed(by: accuser)
    case .dead:
      guard claim.outranks(held) else { return .known }
      switch held.state {
      case .alive: return .suspect(isConfirmed: true)
      case .suspect: return claim.incarnation == held.incarnation ? .confirmedFully : .suspect(isConfirmed: true)
      case .dead, .left: return .stillDead
      }
    case .left: return claim.outranks(held) ? .left : .known
    }
  }
}
