// The order of a voter's results, reports and datagrams, which its owner keeps.

import Testing

@testable import UnumCore

struct EffectOrderTests {
  /// The effects of the vote that commits a client's addition, as words, without repetitions.
  private func committing(whileAnotherWaits: Bool) throws -> [String] {
    var (voting, ballot, _) = try VoterFixture.proposing()
    let state = try #require(voting.request(.add(1)).proposals.first)
    voting.fixture.syncsAtOnce = false
    if whileAnotherWaits { voting.request(.add(1)) }
    let words = voting.accept(state, in: ballot, from: 1).compactMap { effect in
      switch effect {
      case .publish: "publish"
      case .storeVotes: "store"
      case .send: "send"
      case .complete: "result"
      case .report(.valueChanged): "report"
      default: nil as String?
      }
    }
    return words.reduce(into: []) { if $0.last != $1 { $0.append($1) } }
  }

  @Test func `a client gets its result before the value is reported, and before the commit is sent`() throws {
    #expect(try committing(whileAnotherWaits: false) == ["publish", "result", "report", "send"])
  }

  @Test func `the next round is stored and sent before the last one is completed`() throws {
    #expect(try committing(whileAnotherWaits: true) == ["publish", "store", "send", "result", "report"])
  }
}
