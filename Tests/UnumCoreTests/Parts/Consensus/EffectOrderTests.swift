// The order of a voter's results, reports and datagrams. It matters because the agent carries out effects in order.

import Testing

@testable import UnumCore

struct EffectOrderTests {
  private func kind(of effect: Effect) -> String? {
    switch effect {
    case .publish: "publish"
    case .storeVotes: "store"
    case .send: "send"
    case .complete: "result"
    case .report(.valueChanged): "report"
    default: nil
    }
  }

  /// The kinds of effects of the vote that commits a client's addition. Consecutive effects of one kind count as one.
  private func committing(whileAnotherWaits: Bool) throws -> [String] {
    var (voter, ballot, _) = try VoterFixture.proposing()
    let state = try #require(voter.request(.add(1)).proposals.first)
    voter.fixture.syncsAtOnce = false
    if whileAnotherWaits { voter.request(.add(1)) }
    let effects = voter.receiveAccepted(state, in: ballot, from: 1)

    var kinds: [String] = []
    for kind in effects.compactMap(kind(of:)) where kind != kinds.last { kinds.append(kind) }
    return kinds
  }

  @Test func `a client gets its result before the value is reported, and before the commit is sent`() throws {
    #expect(try committing(whileAnotherWaits: false) == ["publish", "result", "report", "send"])
  }

  @Test func `the next round is stored and sent before the last one is completed`() throws {
    #expect(try committing(whileAnotherWaits: true) == ["publish", "store", "send", "result", "report"])
  }
}
