// A disk that has never voted draws a new identity at each start, so its seat is safe only once it has synced a vote.
//
// A voter's *seat* in the committed state names the disk whose votes count. `VoterFixture` runs the voter in seat 0.

import Testing

@testable import UnumCore

struct NewDiskTests {
  private static let ballot = Ballot(counter: 100, seat: 1, random: 0)

  /// A voter on a new disk that has heard the commit which gives it its seat, but not the proposal.
  private func seatedByCommit() -> (voter: VoterFixture, effects: [Effect]) {
    var voter = VoterFixture(.blank)
    voter.advance(by: .seconds(3))
    voter.receive(.prepare(Self.ballot), from: 1)
    let effects = voter.receive(.commit(VoterFixture.state()), from: 1)
    return (voter, effects)
  }

  @Test func `a new disk is not ready, and is not shown as voting, until it has synced a vote`() {
    var (voter, _) = seatedByCommit()
    voter.fixture.syncsAtOnce = false

    voter.receive(.accept(Self.ballot, VoterFixture.state()), from: 1)
    #expect(voter.fixture.node.state.unreadyReason == .withoutSeat)
    #expect(voter.states?.first == .noSeat)

    let effects = voter.receive(.poll(nonce: 1), from: 1)
    #expect(effects.pollResponses.map(\.holdsSeat) == [false])

    _ = voter.fixture.handle(.stored)
    #expect(voter.fixture.node.state == .ready(.synchronised))
    #expect(voter.states?.first == .voting)
  }

  @Test func `a new disk that has missed the round which seated it asks for another`() {
    let (_, effects) = seatedByCommit()

    // A voter asks for a round by submitting a batch that follows the last committed round.
    #expect(effects.batches.map(\.after) == [VoterFixture.state().round])
  }

  @Test func `a disk that has lost its seat meanwhile learns that from a vote, until a later ballot says otherwise`() {
    var voter = VoterFixture.seated()
    var later = VoterFixture.state(round: 20)
    later.seats[0].holder = VoterFixture.newDisk
    voter.receive(.vote(VoterFixture.record(VoterFixture.disk(1), later)), from: 1)

    var effects = voter.receive(.poll(nonce: 1), from: 1)
    #expect(effects.pollResponses.map(\.holdsSeat) == [false])
    #expect(voter.status?.problem == .noSeat)

    // The ballot is higher, so this state is newer despite its lower round. In it, our disk holds the seat.
    voter.receive(.accept(Self.ballot, VoterFixture.state(round: 8)), from: 1)
    effects = voter.receive(.poll(nonce: 2), from: 1)
    #expect(effects.pollResponses.map(\.holdsSeat) == [true])
  }

  @Test func `a disk that learns from a vote that it was replaced names its replacement as the seat's holder`() {
    var voter = VoterFixture.seated()
    let replacement = Peer(20, named: "p0")
    voter.fixture.join([replacement])
    var response = VoterFixture.pollResponse(seat: 0)
    response.identity = VoterFixture.newDisk
    voter.respondToPolls(with: response, from: replacement)
    var later = VoterFixture.state(round: 20)
    later.seats[0].holder = VoterFixture.newDisk

    voter.receive(.vote(VoterFixture.record(VoterFixture.disk(1), later)), from: 1)

    #expect(voter.fixture.node.health.seatedDuplicate == replacement.address)
  }

  /// The voters a, b and c, and the follower f.
  private func cluster() -> Harness {
    var harness = Harness()
    harness.configure = { $0.voters = VoterSet(["a", "b", "c"]) }
    harness.startCluster(["a", "b", "c", "f"])
    harness.run(.seconds(3))
    return harness
  }

  @Test func `a copy of another voter's disk is a fault of its node, and is shown by every node`() {
    var harness = cluster()
    harness.mount(harness.disk(of: "a"), on: "b")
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
      harness.mount(harness.disk(of: "a"), on: name)
      harness.start(name, seeds: ["f"])
    }
    harness.run(.seconds(5))

    #expect(harness["a"].consensusStatus?.problem == .disksLost)
  }
}
