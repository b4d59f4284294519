// What becomes of a claim: every claim against every record that a node can hold, without a node.

import Testing

@testable import UnumCore

struct MergeResultTests {
  private static let incarnations: [UInt64] = [1, 2, 3]

  private static func record(
    _ state: Record.State, _ incarnation: UInt64, accuser: Address? = Peer(9).address
  ) -> Record {
    Peer(1).record(state, incarnation: incarnation, accuser: state == .suspect || state == .dead ? accuser : nil)
  }

  /// Every claim with every record that may be held of the same member.
  private static func pairs() -> [(claim: Record, held: Record)] {
    incarnations.flatMap { claimed in
      incarnations.flatMap { known in
        Record.State.allCases.flatMap { state in
          Record.State.allCases.map { (record(state, claimed), record($0, known, accuser: nil)) }
        }
      }
    }
  }

  private static func merge(_ claim: Record, over held: Record?, isFirstHand: Bool = false, ceiling: UInt64 = 9)
    -> MergeResult
  {
    MergeResult(claim, over: held, isFirstHand: isFirstHand, ceiling: ceiling, isReachable: true)
  }

  @Test func `a claim changes the list exactly when it outranks the record held, and a second-hand one never kills`() {
    for (claim, held) in Self.pairs() {
      let merge = Self.merge(claim, over: held)
      let isChange: Bool
      switch merge {
      case .alive, .suspect, .stillDead, .left, .deathReported: isChange = true
      case .noChange, .outdated, .outdatedButAlive, .implausible, .unreachable, .newcomer, .introduced, .hint,
        .confirmed:
        isChange = false
      }
      // If we list a member as gone and others say that it runs, we ping it. Only a first-hand record counts.
      let isReturn = held.state >= .dead && claim.state < .dead && (claim.outranks(held) || claim.state == .alive)
      let isAccusation = claim.state == .suspect || claim.state == .dead
      let missedGoodbye = isAccusation && held.state == .left && claim.incarnation == held.incarnation
      let isHint = isReturn && !missedGoodbye && claim.incarnation >= held.incarnation
      #expect((merge == .hint) == isHint, "\(claim) over \(held): \(merge)")
      #expect(isChange == (claim.outranks(held) && !missedGoodbye && !isHint), "\(claim) over \(held): \(merge)")
      // A member that is alive here becomes suspect at most, whatever others say.
      if held.state == .alive, claim.state == .dead, isChange { #expect(merge == .suspect(isReportedDead: true)) }
      if merge == .stillDead { #expect(held.state >= .dead) }
    }
  }

  @Test func `a sender that is behind is told, unless it says that a member is alive`() {
    for (claim, held) in Self.pairs() where claim.incarnation < held.incarnation {
      #expect(Self.merge(claim, over: held) == (claim.state == .alive ? .outdatedButAlive : .outdated))
    }
    #expect(Self.merge(Self.record(.dead, 2), over: Self.record(.left, 2)) == .outdated)
    #expect(Self.merge(Self.record(.suspect, 2), over: Self.record(.left, 2)) == .outdated)
    #expect(Self.merge(Self.record(.suspect, 3), over: Self.record(.left, 2)) == .hint)
  }

  @Test func `an accuser confirms a suspicion, a death confirms it fully, and an anonymous claim does not`() {
    let held = Self.record(.suspect, 2, accuser: nil)
    #expect(Self.merge(Self.record(.suspect, 2), over: held) == .confirmed(by: Peer(9).address))
    #expect(Self.merge(Self.record(.suspect, 2, accuser: nil), over: held) == .noChange)
    #expect(Self.merge(Self.record(.dead, 2), over: held) == .deathReported)
    #expect(Self.merge(Self.record(.dead, 3), over: held) == .suspect(isReportedDead: true))
  }

  @Test func `a member that is dead or left here returns by a first-hand record, at a higher incarnation`() {
    for state in [Record.State.dead, .left] {
      #expect(Self.merge(Self.record(.alive, 2), over: Self.record(state, 2)) == .hint)
      #expect(Self.merge(Self.record(.alive, 3), over: Self.record(state, 2)) == .hint)
      #expect(Self.merge(Self.record(.alive, 2), over: Self.record(state, 2), isFirstHand: true) == .noChange)
      #expect(Self.merge(Self.record(.alive, 3), over: Self.record(state, 2), isFirstHand: true) == .alive)
    }
    #expect(Self.merge(Self.record(.alive, 2), over: Self.record(.suspect, 2)) == .noChange)
  }

  @Test func `a member's own name and port replace those of an earlier incarnation`() {
    for change: (inout Record) -> Void in [{ $0.name = "new" }, { $0.httpPort += 1 }] {
      var claim = Self.record(.alive, 2)
      change(&claim)
      #expect(Self.merge(claim, over: Self.record(.alive, 2), isFirstHand: true) == .introduced)
      #expect(Self.merge(claim, over: Self.record(.alive, 2)) == .noChange)
      #expect(Self.merge(claim, over: Self.record(.alive, 3), isFirstHand: true) == .outdatedButAlive)
    }
  }

  @Test func `an active record of an unknown address is a hint from others, and a newcomer from itself`() {
    for state in Record.State.allCases {
      #expect(Self.merge(Self.record(state, 2), over: nil) == (state < .dead ? .hint : .noChange))
      #expect(
        Self.merge(Self.record(state, 2), over: nil, isFirstHand: true) == (state < .dead ? .newcomer : .noChange))
    }
    for (isFirstHand, expected) in [(false, MergeResult.unreachable), (true, .newcomer)] {
      let merge = MergeResult(
        Self.record(.alive, 2), over: nil, isFirstHand: isFirstHand, ceiling: 9, isReachable: false)
      #expect(merge == expected)
    }
  }

  @Test func `an incarnation above the ceiling is implausible, unless the member itself states it`() {
    let claim = Self.record(.alive, 3)
    #expect(Self.merge(claim, over: nil, ceiling: 2) == .implausible)
    #expect(Self.merge(claim, over: Self.record(.alive, 2), ceiling: 2) == .implausible)
    #expect(Self.merge(claim, over: Self.record(.alive, 2), isFirstHand: true, ceiling: 2) == .alive)
    #expect(
      Self.merge(Self.record(.suspect, 3), over: Self.record(.alive, 3), ceiling: 2) == .suspect(isReportedDead: false))
    #expect(Self.merge(claim, over: nil, ceiling: 3) == .hint)
  }
}
