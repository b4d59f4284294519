// Decides what a claim (a gossiped `Record`) changes in our member list. This is a pure function, and
// `FailureDetector+Claims.swift` applies its result.
//
// A claim replaces our record if it outranks that record (SWIM, section 4.2; see `Record`). A claim is *first-hand* if
// it comes from the member that it describes. Unum adds five rules to SWIM's:
//
// 1. A reported death only makes the member suspect, until our own pings confirm it (see `Suspicion`).
// 2. A second-hand claim that an unlisted, dead or departed member is running is only a *hint*. We ping the address
//    before we believe it (see `AddressVerifier`).
// 3. A member's first incarnation is its start time. If others report an incarnation far in the future, we do not
//    believe them, and ask the member itself.
// 4. If a sender accuses a departed member, we tell the sender that the member has left.
// 5. We ignore a tombstone (a dead or left record) of an unlisted member. Otherwise each node that forgot the tombstone
//    would learn it again from another, and it would never expire.

/// The result of merging a claim.
enum MergeResult: Equatable, Sendable {
  /// The claim says nothing new, or we ignore it.
  case noChange
  /// The sender lacks our current record, and should be told.
  case outdated
  /// The claim is older than our record, but only says that the member is alive: the sender need not be told.
  case outdatedButAlive
  /// The claim's incarnation is higher than we accept from others: we ping the member.
  case implausible
  /// The claim is about an unlisted member at an address that our datagrams cannot reach.
  case unreachable
  /// The sender reports that an unlisted, dead or departed member is running. We verify that ourselves.
  case hint
  /// A new member, reported by itself.
  case newcomer
  /// The member is alive, at a higher incarnation.
  case alive
  /// The member tells us its name and its HTTP port, which we had only from an earlier incarnation.
  case introduced
  /// The member becomes suspect, or suspect at a higher incarnation. See rule 1 for a reported death.
  case suspect(isReportedDead: Bool)
  /// One more member accuses a suspect.
  case confirmed(by: Address)
  /// Another member declared a suspect dead.
  case deathReported
  /// We list the member as dead or left, and a later incarnation of it has died too.
  case stillDead
  /// The member left gracefully.
  case left

  /// Merges a claim about another member with our current record, which is nil if the member is not listed.
  /// - Parameters:
  ///   - isFirstHand: whether the claim is known to come from the member itself.
  ///   - ceiling: the highest incarnation that we accept second-hand.
  ///   - isReachable: whether our socket can send to the member's address.
  init(_ claim: Record, over current: Record?, isFirstHand: Bool, ceiling: UInt64, isReachable: Bool) {
    // The listed incarnation is always plausible: it came from the member itself, and our own clock may be wrong.
    let maximumPlausible = max(ceiling, current?.incarnation ?? 0)
    if !isFirstHand, claim.incarnation > maximumPlausible {
      self = .implausible
    } else if let current {
      self = MergeResult.merge(claim, over: current, isFirstHand: isFirstHand)
    } else {
      self = MergeResult.mergeUnlisted(claim, isFirstHand: isFirstHand, isReachable: isReachable)
    }
  }

  private static func mergeUnlisted(_ claim: Record, isFirstHand: Bool, isReachable: Bool) -> MergeResult {
    // See rule 5.
    if claim.state.isTombstone { return .noChange }
    if isFirstHand { return .newcomer }
    // Ignore an address that our socket cannot send to, such as an IPv6 address if we have only IPv4.
    return isReachable ? .hint : .unreachable
  }

  private static func merge(_ claim: Record, over current: Record, isFirstHand: Bool) -> MergeResult {
    if claim.incarnation < current.incarnation {
      return claim.state == .alive ? .outdatedButAlive : .outdated
    }
    // A sender that accuses a departed member has missed the leave. Tell the sender, or it will list the member as
    // dead.
    let hasLeft = current.state == .left && claim.incarnation == current.incarnation
    if hasLeft, claim.state.isAccusation { return .outdated }

    switch claim.state {
    case .alive: return mergeAlive(claim, over: current, isFirstHand: isFirstHand)
    case .suspect: return mergeSuspect(claim, over: current)
    case .dead: return mergeDead(claim, over: current)
    case .left: return claim.outranks(current) ? .left : .noChange
    }
  }

  private static func mergeAlive(_ claim: Record, over current: Record, isFirstHand: Bool) -> MergeResult {
    if !isFirstHand, current.state.isTombstone { return .hint }
    if claim.outranks(current) { return .alive }
    let hasNewDetails = claim.name != current.name || claim.httpPort != current.httpPort
    if isFirstHand, hasNewDetails { return .introduced }
    return .noChange
  }

  private static func mergeSuspect(_ claim: Record, over current: Record) -> MergeResult {
    if claim.outranks(current) {
      // A suspect in a later incarnation than our tombstone may be running again.
      if current.state.isTombstone { return .hint }
      return .suspect(isReportedDead: false)
    }
    if current.state == .suspect, let accuser = claim.accuser { return .confirmed(by: accuser) }
    return .noChange
  }

  private static func mergeDead(_ claim: Record, over current: Record) -> MergeResult {
    guard claim.outranks(current) else { return .noChange }
    if current.state.isTombstone { return .stillDead }
    let isAlreadySuspect = current.state == .suspect && claim.incarnation == current.incarnation
    if isAlreadySuspect { return .deathReported }
    return .suspect(isReportedDead: true)
  }
}
