// A disk that has never voted draws a new identity at each start, so its seat is safe only once it has synced a vote.

import Testing

@testable import UnumCore

struct NewDiskTests {
  private static let ballot = Ballot(counter: 100, seat: 1, random: 0)

  /// A voter on a new disk that has heard the commit which gives it its seat, but not the proposal.
  private func seatedByCommit() -> (voting: VoterFixture, effects: [Effect]) {
    var voting = VoterFixture(.blank)
    voting.advance(by: .seconds(3))
    voting.receive(.prepare(Self.ballot), from: 1)
    let effects = voting.receive(.commit(VoterFixture.state()), from: 1)
    return (voting, effects)
  }

  @Test func `a new disk is not ready, and is not shown as voting, until it has synced a vote`() {
    var (voting, _) = seatedByCommit()
    voting.fixture.syncsAtOnce = false
    voting.receive(.accept(Self.ballot, VoterFixture.state()), from: 1)
    #expect(voting.fixture.node.state.unreadyReason == .withoutSeat)
    #expect(voting.states?.first == .noSeat)
    #expect(voting.receive(.poll(nonce: 1), from: 1).pollResponses.map(\.holdsSeat) == [false])
    _ = voting.fixture.handle(.stored)
    #expect(voting.fixture.node.state == .ready(.synchronised))
    #expect(voting.states?.first == .voting)
  }

  @Test func `a new disk that has missed the round which seated it asks for another`() {
    #expect(seatedByCommit().effects.batches.map(\.after) == [VoterFixture.state().round])
  }

  @Test func `a disk that has lost its seat meanwhile learns that from a vote, until a later ballot says otherwise`() {
    var voting = VoterFixture.seated()
    var later = VoterFixture.state(round: 20)
    later.seats[0].holder = 999
    voting.receive(.vote(VoterFixture.record(VoterFixture.disk(1), later)), from: 1)
    #expect(voting.receive(.poll(nonce: 1), from: 1).pollResponses.map(\.holdsSeat) == [false])
    #expect(voting.status?.problem == .noSeat)
    voting.receive(.accept(Self.ballot, VoterFixture.state(round: 8)), from: 1)
    #expect(voting.receive(.poll(nonce: 2), from: 1).pollResponses.map(\.holdsSeat) == [true])
  }

  private func cluster() -> Harness {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    for name in ["a", "b", "c", "f"] { harness.start(name, seeds: name == "a" ? [] : ["a"]) }
    harness.run(.seconds(3))
    return harness
  }

  @Test func `a copy of another voter's disk is a fault of its node, and is shown by every node`() {
    var harness = cluster()
    harness.mount(harness.hosts[0].disk, on: "b")
    harness.start("b", seeds: ["f"])
    harness.run(.seconds(20))
    #expect(harness["b"].health.consensus?.problem == .noSeat)
    for host in harness.hosts {
      #expect(host.node.consensusStatus?.voters.map(\.state) == [.voting, .diskCopied, .voting])
    }
  }

  @Test func `copies on a majority of the voters count as lost disks`() {
    var harness = cluster()
    for name in ["b", "c"] {
      harness.mount(harness.hosts[0].disk, on: name)
      harness.start(name, seeds: ["f"])
    }
    harness.run(.seconds(5))
    #expect(harness["a"].consensusStatus?.problem == .disksLost)
  }
}
