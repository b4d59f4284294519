// What becomes of a claim: every claim against every record that a node can hold, without a node.
//
// A *claim* is a record that arrives by gossip. It is *first-hand* if it comes from the member that it describes. A
// *hint* changes nothing, but makes the node ping the member. The *ceiling* is the highest incarnation that is accepted
// second-hand. In `record(.dead, 2)`, the number is the incarnation.

import Testing

@testable import UnumCore

struct MergeResultTests {
  private let incarnations: [UInt64] = [1, 2, 3]

  private func record(
    _ state: Record.State, _ incarnation: UInt64, accuser: Address? = Peer(9).address
  ) -> Record {
    let isAccusation = state == .suspect || state == .dead
    return Peer(1).record(state, incarnation: incarnation, accuser: isAccusation ? accuser : nil)
  }

  /// Every claim with every record that may be held of the same member.
  private func pairs() -> [(claim: Record, held: Record)] {
    var pairs: [(claim: Record, held: Record)] = []
    for claim in allRecords(accuser: Peer(9).address) {
      for held in allRecords(accuser: nil) { pairs.append((claim, held)) }
    }
    return pairs
  }

  private func allRecords(accuser: Address?) -> [Record] {
    incarnations.flatMap { incarnation in
      Record.State.allCases.map { record($0, incarnation, accuser: accuser) }
    }
  }

  private func merge(_ claim: Record, over held: Record?, isFirstHand: Bool = false, ceiling: UInt64 = 9)
    -> MergeResult
  {
    MergeResult(claim, over: held, isFirstHand: isFirstHand, ceiling: ceiling, isReachable: true)
  }

  private func changesList(_ result: MergeResult) -> Bool {
    switch result {
    case .alive, .suspect, .stillDead, .left, .deathReported: true
    case .noChange, .outdated, .outdatedButAlive, .implausible, .unreachable, .newcomer, .introduced, .hint, .confirmed:
      false
    }
  }

  /// Whether the claim says that a dead or departed member is running.
  private func reportsReturn(_ claim: Record, over held: Record) -> Bool {
    guard held.state.isTombstone, !claim.state.isTombstone else { return false }
    if claim.state == .alive { return claim.incarnation >= held.incarnation }
    return claim.outranks(held)
  }

  @Test func `a second-hand claim changes the list exactly when it outranks the record held, and never kills`() {
    for (claim, held) in pairs() {
      let shouldHint = reportsReturn(claim, over: held)
      let shouldChange = claim.outranks(held) && !shouldHint

      let result = merge(claim, over: held)

      let isHint = result == .hint
      #expect(isHint == shouldHint, "\(claim) over \(held): \(result)")
      #expect(changesList(result) == shouldChange, "\(claim) over \(held): \(result)")
      // A member that is alive here becomes suspect at most, whatever others say.
      if shouldChange, held.state == .alive, claim.state == .dead {
        #expect(result == .suspect(isReportedDead: true))
      }
      if result == .stillDead { #expect(held.state.isTombstone) }
    }
  }

  @Test func `a claim of an earlier incarnation is outdated, and so is an accusation of a member that left`() {
    for (claim, held) in pairs() where claim.incarnation < held.incarnation {
      let expected: MergeResult = claim.state == .alive ? .outdatedButAlive : .outdated
      #expect(merge(claim, over: held) == expected)
    }
    #expect(merge(record(.dead, 2), over: record(.left, 2)) == .outdated)
    #expect(merge(record(.suspect, 2), over: record(.left, 2)) == .outdated)
    // A later incarnation may be running again.
    #expect(merge(record(.suspect, 3), over: record(.left, 2)) == .hint)
  }

  @Test func `an accuser confirms a suspicion, a death confirms it fully, and an anonymous claim does not`() {
    let held = record(.suspect, 2, accuser: nil)
    #expect(merge(record(.suspect, 2), over: held) == .confirmed(by: Peer(9).address))
    #expect(merge(record(.suspect, 2, accuser: nil), over: held) == .noChange)
    #expect(merge(record(.dead, 2), over: held) == .deathReported)
    #expect(merge(record(.dead, 3), over: held) == .suspect(isReportedDead: true))
  }

  @Test func `a member that is dead or left here returns by a first-hand record, at a higher incarnation`() {
    for state in [Record.State.dead, .left] {
      #expect(merge(record(.alive, 2), over: record(state, 2)) == .hint)
      #expect(merge(record(.alive, 3), over: record(state, 2)) == .hint)
      #expect(merge(record(.alive, 2), over: record(state, 2), isFirstHand: true) == .noChange)
      #expect(merge(record(.alive, 3), over: record(state, 2), isFirstHand: true) == .alive)
    }
    #expect(merge(record(.alive, 2), over: record(.suspect, 2)) == .noChange)
  }

  @Test func `a member's own name and port replace those of an earlier incarnation`() {
    // The record held may have a new incarnation, but still the name and port of the one before.
    var renamed = record(.alive, 2)
    renamed.name = "new"
    var withNewPort = record(.alive, 2)
    withNewPort.httpPort += 1

    for claim in [renamed, withNewPort] {
      #expect(merge(claim, over: record(.alive, 2), isFirstHand: true) == .introduced)
      #expect(merge(claim, over: record(.alive, 2)) == .noChange)
      #expect(merge(claim, over: record(.alive, 3), isFirstHand: true) == .outdatedButAlive)
    }
  }

  @Test func `an active record of an unknown address is a hint from others, and a newcomer from itself`() {
    for active in [record(.alive, 2), record(.suspect, 2)] {
      #expect(merge(active, over: nil) == .hint)
      #expect(merge(active, over: nil, isFirstHand: true) == .newcomer)
    }
    for tombstone in [record(.dead, 2), record(.left, 2)] {
      #expect(merge(tombstone, over: nil) == .noChange)
      #expect(merge(tombstone, over: nil, isFirstHand: true) == .noChange)
    }
  }

  @Test func `a record of an unreachable address counts only if it is first-hand`() {
    let claim = record(.alive, 2)
    #expect(MergeResult(claim, over: nil, isFirstHand: false, ceiling: 9, isReachable: false) == .unreachable)
    #expect(MergeResult(claim, over: nil, isFirstHand: true, ceiling: 9, isReachable: false) == .newcomer)
  }

  @Test func `an incarnation above the ceiling is implausible, unless the member itself states it`() {
    let claim = record(.alive, 3)
    #expect(merge(claim, over: nil, ceiling: 2) == .implausible)
    #expect(merge(claim, over: record(.alive, 2), ceiling: 2) == .implausible)
    #expect(merge(claim, over: record(.alive, 2), isFirstHand: true, ceiling: 2) == .alive)
    // The incarnation that is listed already is always plausible.
    #expect(
      merge(record(.suspect, 3), over: record(.alive, 3), ceiling: 2) == .suspect(isReportedDead: false))
    #expect(merge(claim, over: nil, ceiling: 3) == .hint)
  }
}
