// Chooses the member to probe next.
//
// Two orders alternate. One takes the next member of a shuffled list, which is reshuffled when it ends (SWIM, section
// 4.3). The other, in every second period of the wall clock, takes the k-th member after us in address order, where k
// counts the pairs of periods so far. All nodes walk in step, so together they probe every member once in that period,
// whenever each of them started. If clocks differ by more than a period, the targets are random, as with the list. A
// node with poor local health skips periods, and so alternates by its own longer periods: otherwise it might see only
// even ones, or only odd ones.
//
// The shuffled list alone sometimes leaves a member unprobed for 2 s. In the ordered walk alone, the turns of failed
// members are lost, and neighbours probe the same targets one after the other.

struct ProbeOrder: Equatable, Sendable {
  /// A member that may be gone, so we probe it next, out of turn.
  private var urgent: Address?
  private var shuffled: [Address] = []
  private var position = 0

  /// Probes this member next, if we still consider it alive then.
  mutating func prioritize(_ address: Address) { urgent = address }

  /// Inserts a new member at random into the rest of this round.
  mutating func added(_ address: Address, using generator: inout Generator) {
    guard !shuffled[position...].contains(address) else { return }
    shuffled.insert(address, at: position + generator.below(shuffled.count - position + 1))
  }

  /// The member to probe now; nil when we are alone.
  mutating func next(_ context: Context, localHealth: Int, using generator: inout Generator) -> Address? {
    defer { urgent = nil }
    // A suspect is already being pinged constantly.
    if let urgent, let index = context.members.index(of: urgent), context.members[index].state == .alive {
      return urgent
    }
    if let places = places(context, localHealth: localHealth) {
      return context.members.active(places, after: context.ourselves)
    }
    for _ in 0..<2 {
      while position < shuffled.count {
        position += 1
        if context.isActive(shuffled[position - 1]) { return shuffled[position - 1] }
      }
      shuffled = context.members.active(except: context.ourselves)
      generator.shuffle(&shuffled)
      position = 0
    }
    return nil
  }

  /// The position of the ordered walk, if it is the walk's turn; nil if it is the shuffled list's.
  private func places(_ context: Context, localHealth: Int) -> UInt64? {
    let period = context.now.wall / UInt64(max(context.settings.period.microseconds, 1))
    let isWalking = context.settings.probesInOrder && (period / UInt64(1 + localHealth)).isMultiple(of: 2)
    return isWalking ? period / 2 : nil
  }
}
