// Chooses the member to probe next.
//
// Two orders alternate:
//
// - The *shuffled list* is SWIM's (section 4.3). It is reshuffled when it ends.
// - The *ordered walk* runs in every second period of the wall clock. Its k-th step takes the k-th member after us in
//   address order. All nodes compute the same k, so together they probe every member once in that period. If their
//   clocks differ by more than a period, the targets are as random as with the list.
//
// The shuffled list alone sometimes leaves a member unprobed for 2 s. The ordered walk alone copes badly with several
// failures. A failed member does not probe its target, and the next step gives that target to the member's neighbour,
// which may have failed too.

struct ProbeOrder: Sendable {
  /// A member that may be gone, so we probe it next, out of turn.
  private var urgent: Address?
  private var shuffled: [Address] = []
  private var position = 0

  /// Makes this member the next target, provided that it is still listed as alive when the next probe begins.
  mutating func prioritize(_ address: Address) { urgent = address }

  /// Inserts a new member at random into the rest of this round.
  mutating func memberAdded(_ address: Address, using generator: inout Generator) {
    guard !shuffled[position...].contains(address) else { return }
    let remaining = shuffled.count - position
    shuffled.insert(address, at: position + generator.below(remaining + 1))
  }

  /// The member to probe now; nil when we are alone.
  mutating func next(_ context: Context, localHealth: Int, using generator: inout Generator) -> Address? {
    defer { urgent = nil }
    // Only an alive member is probed out of turn. A suspect is being pinged already.
    if let urgent, context.members[urgent]?.state == .alive {
      return urgent
    }
    if let step = walkStep(context, localHealth: localHealth) {
      return context.members.activeMember(atOffset: step, after: context.localAddress)
    }
    if let target = nextInRound(context) { return target }
    // The round is over, so start a new one.
    shuffled = context.members.active(except: context.localAddress)
    generator.shuffle(&shuffled)
    position = 0
    return nextInRound(context)
  }

  /// Advances to the next active member of the shuffled list; nil at the end of the list.
  private mutating func nextInRound(_ context: Context) -> Address? {
    while position < shuffled.count {
      let candidate = shuffled[position]
      position += 1
      if context.isActive(candidate) { return candidate }
    }
    return nil
  }

  /// The position of the ordered walk, if it is the walk's turn; nil if it is the shuffled list's.
  private func walkStep(_ context: Context, localHealth: Int) -> UInt64? {
    guard context.settings.probesInOrder else { return nil }
    let periodNumber = context.now.wall / UInt64(max(context.settings.period.microseconds, 1))
    // A node with poor local health skips periods, and might probe only in even ones, and so always use the same
    // order. To keep alternating, it counts its own, longer periods.
    let localPeriodNumber = periodNumber / UInt64(1 + localHealth)
    guard localPeriodNumber.isMultiple(of: 2) else { return nil }
    // The walk takes one step every two periods.
    return periodNumber / 2
  }
}
