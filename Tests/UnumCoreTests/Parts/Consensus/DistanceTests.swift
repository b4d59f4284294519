// Distances between voters, and the takeovers that they cause and prevent.
//
// The node under test is the voter p0, and `from: 1` means from the voter p1. By default there are three voters, p1
// proposes, and round 5 has committed the value 45 in generation 3.
//
// A *distance* is the round-trip time of polls. A voter takes over from a proposer that is much further from a quorum
// than itself, but only when a client waits. Gossip of a newer stamp makes it ask for a round without a client.

import Testing

@testable import UnumCore

struct DistanceTests {
  /// A voter whose proposer, p1, says that its quorum is this far away.
  private func makeVoter(proposersQuorum: Duration) -> VoterFixture {
    var voter = VoterFixture.seated()
    var response = VoterFixture.pollResponse(seat: 1)
    response.quorumDistance = proposersQuorum
    voter.respondToPolls(with: response, from: Peer(1))
    voter.advance(by: .seconds(3))
    return voter
  }

  /// A voter responds to a poll that was sent 80 ms ago.
  private func respondLate(from seat: Int, to voter: inout VoterFixture) {
    var response = VoterFixture.pollResponse(seat: seat)
    response.pollSentAt = Instant(microseconds: voter.fixture.time) - .milliseconds(80)
    voter.receive(.pollResponse(response), from: seat)
  }

  private let roundTrip = NodeFixture.roundTrip

  @Test func `a distance is the shortest round trip of the last four to eight seconds`() {
    // In milliseconds, with one measurement a second.
    let roundTrips = [9, 3, 7, 7, 8, 8, 8, 8, 9]
    let expectedDistances = [9, 3, 3, 3, 3, 3, 3, 3, 8]
    var distance = Distance()
    var now = start + .seconds(10)

    for (roundTrip, expected) in zip(roundTrips, expectedDistances) {
      distance.addRoundTrip(sentAt: now - .milliseconds(roundTrip), receivedAt: now)
      #expect(distance.value == .milliseconds(expected))

      now = now + .seconds(1)
    }
  }

  /// The response arrives at 10 s, and a round trip must be shorter than 4 s.
  @Test(arguments: [Int64.min, 6_000_000, 10_000_001, .max])
  func `a round trip is ignored if its send time is too old or in the future`(sentAt: Int64) {
    var distance = Distance()
    distance.addRoundTrip(sentAt: Instant(microseconds: sentAt), receivedAt: Instant(microseconds: 10_000_000))

    #expect(distance.value == nil)
  }

  @Test func `a response to a poll repeats its time, and tells the distance to the nearest voters that can vote`() {
    var voter = makeVoter(proposersQuorum: .zero)
    let sentAt = Instant(microseconds: 77)

    let response = voter.receive(.poll(nonce: 1, sentAt: sentAt), from: 1).pollResponses.first
    #expect(response?.pollSentAt == sentAt)
    #expect(response?.quorumDistance == roundTrip)

    for seat in [1, 2] {
      var failed = VoterFixture.pollResponse(seat: seat)
      failed.disk = .failed
      voter.respondToPolls(with: failed, from: Peer(seat))
    }
    let effects = voter.receive(.poll(nonce: 2), from: 1)
    #expect(effects.pollResponses.map(\.quorumDistance) == [nil])
  }

  @Test(arguments: [
    (excess: Duration.zero, takeovers: 0),
    (excess: .microseconds(1), takeovers: 1),
  ])
  func `a write triggers a takeover if the proposer's quorum is more than twice as far as ours, plus 5 ms`(
    excess: Duration, takeovers: Int
  ) {
    let threshold = roundTrip * 2 + .milliseconds(5)
    var voter = makeVoter(proposersQuorum: threshold + excess)

    let effects = voter.request(.add(1))

    #expect(effects.prepares.count == takeovers)
  }

  @Test func `a round without clients is left to a far proposer`() {
    var voter = makeVoter(proposersQuorum: .milliseconds(80))

    var effects = voter.receiveGossip(Stamp(generation: 9, value: 1))
    effects += voter.advance(by: .milliseconds(100))

    #expect(effects.batches.count == 1)
    #expect(effects.prepares.isEmpty)
  }

  @Test func `a voter takes the role from a far proposer at most once in ten seconds`() throws {
    var voter = makeVoter(proposersQuorum: .seconds(10))
    let ballot = try #require(voter.request(.add(1), within: .seconds(60)).prepares.first)

    // The far proposer takes the role back.
    let higher = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)
    voter.receive(.prepare(higher), from: 1)
    var response = try #require(voter.fixture.pollResponses[Peer(1).address])
    response.highestBallot = higher
    voter.respondToPolls(with: response, from: Peer(1))
    var effects = voter.advance(by: .milliseconds(9999))
    #expect(effects.prepares.isEmpty)

    effects = voter.advance(by: .milliseconds(1))
    #expect(effects.prepares.count == 1)
  }

  @Test func `a takeover after a timeout does not delay one from a far proposer`() throws {
    var voter = makeVoter(proposersQuorum: .zero)
    voter.request(.add(1), within: .seconds(60))
    let ballot = try voter.takeOver()
    var response = VoterFixture.pollResponse(seat: 1)
    response.highestBallot = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)
    response.quorumDistance = .milliseconds(80)

    let effects = voter.respondToPolls(with: response, from: Peer(1))

    #expect(effects.prepares.count == 1)
  }

  @Test func `one late response changes no distance`() {
    var voter = makeVoter(proposersQuorum: .zero)
    for seat in [1, 2] { respondLate(from: seat, to: &voter) }

    let effects = voter.receive(.poll(nonce: 1), from: 1)

    #expect(effects.pollResponses.map(\.quorumDistance) == [roundTrip])
  }

  @Test func `a voter waits for a proposer that is far from it, but near a quorum`() {
    var voter = makeVoter(proposersQuorum: .zero)
    voter.fixture.pollResponses[Peer(1).address] = nil
    for _ in 0..<10 {
      voter.advance(by: .seconds(1))
      respondLate(from: 1, to: &voter)
    }

    // The timeout is between two and three round trips of 80 ms.
    var effects = voter.request(.add(1))
    effects += voter.advance(by: .milliseconds(159))
    #expect(effects.prepares.isEmpty)

    effects = voter.advance(by: .milliseconds(82))  // To 241 ms.
    #expect(effects.prepares.count == 1)
  }

  @Test func `no distance that a proposer claims delays a takeover beyond the longest timeout`() {
    var voter = makeVoter(proposersQuorum: .seconds(4000))

    voter.receiveGossip(Stamp(generation: 9, value: 1))
    // The longest timeout is 120 s, plus up to 50 % of jitter.
    let effects = voter.advance(by: .seconds(180))

    #expect(effects.prepares.count == 1)
  }

  @Test func `no takeover timeout is shorter than twice the way to the proposer and its quorum`() {
    var voter = makeVoter(proposersQuorum: .milliseconds(80))
    let minimumWait = (roundTrip + .milliseconds(80)) * 2
    let maximumJitter = minimumWait / 2

    voter.receiveGossip(Stamp(generation: 9, value: 1))
    var effects = voter.advance(by: minimumWait - .milliseconds(1))
    #expect(effects.prepares.isEmpty)

    effects = voter.advance(by: maximumJitter + .milliseconds(2))
    #expect(effects.prepares.count == 1)
  }
}
