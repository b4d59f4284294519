// Merging a claim about a member: one pure function from the record held, the claim and its sender to a change.
//
// Five rules apply on top of SWIM's order of claims (see `Record`). A death that others report becomes a suspicion (see
// `Suspicion`). A report that an unlisted or gone member runs is only a hint, which we check (see `AddressVerifier`).
// An incarnation that no clock can have reached counts only from the member itself, so we ping it. If a sender accuses
// a member that has left, it missed the announcement, so we tell it. And a tombstone of an unknown member is dropped,
// or each node that forgot one would learn it again from another, and it would never expire.

/// The result of merging a claim.
enum MergeResult: Equatable, Sendable {
  /// The claim says nothing new.
  case known
  /// The sender lacks the record that we hold, and should be told.
  case outdated
  /// The claim is older than our record, but only says that the member is alive: the sender need not be told.
  case outdatedButAlive
  /// The claim's incarnation is higher than we accept from others: we ping the member.
  case implausible
  /// The claim is about an unlisted member at an address that our datagrams cannot reach.
  case unreachable
  /// The sender says that a member runs which we do not list, or list as dead or left: we check for ourselves.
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
  /// The member left gracefully.
  case left

  /// Merges a claim about another member with the record that we hold, which is nil if the member is not listed.
  /// - Parameters:
  ///   - isOwnWord: the claim comes from the member itself, with its cookie or in answer to our nonce.
  ///   - ceiling: the highest incarnation that we accept from others.
  init(_ claim: Record, over held: Record?, isOwnWord: Bool, ceiling: UInt64, isReachable: Bool) {
    // If we hold that incarnation, it came from the member itself, and our own clock may be wrong.
    if !isOwnWord, claim.incarnation > max(ceiling, held?.incarnation ?? 0) {
      self = .implausible
    } else if let held {
      self = MergeResult.over(held, claim, isOwnWord: isOwnWord)
    } else if claim.state >= .dead {
      self = .known
    } else {
      // A member may mention a neighbour that we can't reach, and which would never leave our list.
      self = isOwnWord ? .newcomer : isReachable ? .hint : .unreachable
    }
  }

  private static func over(_ held: Record, _ claim: Record, isOwnWord: Bool) -> MergeResult {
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
