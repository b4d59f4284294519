// A disk that has never voted draws a new identity at each start, so its seat is safe only once it has synced a vote.

import Testing

@testable import UnumCore

@Suite struct NewDiskTests {
  /// A voter on a new disk that has heard the commit which gives it its seat, but not the proposal.
  private func seatedByCommit() -> (voting: VoterFixture, effects: [Effect]) {
    var voting = VoterFixture(.blank)
    voting.pass(3000)
    let effects = voting.hear(.commit(VoterFixture.state()), from: 1)
    return (voting, effects)
  }

  @Test func `a new disk is not ready, and is not shown as voting, until it has synced a vote`() {
    var (voting, _) = seatedByCommit()
    voting.fixture.syncsAtOnce = false
    voting.hear(.accept(VoterFixture.ballot, VoterFixture.state()), from: 1)
    #expect(voting.fixture.node.readinessState == .withoutSeat(.synchronised))
    #expect(voting.states?.first == .noSeat)
    #expect(voting.hear(.poll(nonce: 1), from: 1).pollAnswers.map(\.holdsSeat) == [false])
    voting.fixture.handle(.stored)
    #expect(voting.fixture.node.readinessState == .ready(.synchronised))
    #expect(voting.states?.first == .voting)
  }

  @Test func `a new disk that has missed the round which seated it asks for another`() {
    #expect(seatedByCommit().effects.batches.map(\.after) == [VoterFixture.state().round])
  }

  @Test func `a seat counts for others only once its voter says that it holds it`() {
    var voting = VoterFixture.seated()
    var answer = VoterFixture.answer(2)
    answer.holdsSeat = false
    voting.report(answer, from: Peer(2))
    #expect(voting.states == [.voting, .voting, .noSeat])
  }
}
