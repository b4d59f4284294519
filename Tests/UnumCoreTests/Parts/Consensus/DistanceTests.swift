// Distances between voters, and the takeovers that they cause and prevent.

import Testing

@testable import UnumCore

struct DistanceTests {
  /// A voter whose proposer, p1, says that its quorum is this far away.
  private func voter(proposersQuorum: Duration) -> VoterFixture {
    var voting = VoterFixture.seated()
    var response = VoterFixture.pollResponse(1)
    response.quorumDistance = proposersQuorum
    voting.respondToPolls(with: response, from: Peer(1))
    voting.advance(by: .seconds(3))
    return voting
  }

  /// A voter responds to a poll that was sent 80 ms ago.
  private func respondLate(from seat: Int, to voting: inout VoterFixture) {
    var response = VoterFixture.pollResponse(seat)
    response.pollSentAt = Instant(microseconds: voting.fixture.time) - .milliseconds(80)
    voting.receive(.pollResponse(response), from: seat)
  }

  private let roundTrip = Duration.microseconds(2 * NodeFixture.delay)

  @Test func `a distance is the shortest round trip of the last four to eight seconds`() {
    var distance = Distance()
    let values = [9, 3, 7, 7, 8, 8, 8, 8, 9].enumerated().map { second, milliseconds in
      let now = Instant(microseconds: 0) + .seconds(10 + second)
      distance.addRoundTrip(sentAt: now - .milliseconds(milliseconds), receivedAt: now)
      return distance.value
    }
    #expect(values == [9, 3, 3, 3, 3, 3, 3, 3, 8].map { .milliseconds($0) })
  }

  @Test(arguments: [Int64.min, 6_000_000, 10_000_001, .max])
  func `a time that we cannot have sent lately is no round trip`(sentAt: Int64) {
    var distance = Distance()
    distance.addRoundTrip(sentAt: Instant(microseconds: sentAt), receivedAt: Instant(microseconds: 10_000_000))
    #expect(distance.value == nil)
  }

  @Test func `a response to a poll repeats its time, and tells the distance to the nearest voters that can vote`() {
    var voting = voter(proposersQuorum: .zero)
    let sentAt = Instant(microseconds: 77)
    let response = voting.receive(.poll(nonce: 1, sentAt: sentAt), from: 1).pollResponses.first
    #expect(response?.pollSentAt == sentAt)
    #expect(response?.quorumDistance == roundTrip)
    for seat in [1, 2] {
      var failed = VoterFixture.pollResponse(seat)
      failed.disk = .failed
      voting.respondToPolls(with: failed, from: Peer(seat))
    }
    #expect(voting.receive(.poll(nonce: 2), from: 1).pollResponses.map(\.quorumDistance) == [nil])
  }

  @Test(arguments: [0, 1])
  func `a client's write takes over at once if the proposer's quorum is above twice ours plus 5 ms`(above: Int) {
    var voting = voter(proposersQuorum: roundTrip * 2 + .milliseconds(5) + .microseconds(above))
    #expect(voting.request(.add(1)).prepares.count == above)
  }

  @Test func `a round without clients is left to a far proposer`() {
    var voting = voter(proposersQuorum: .milliseconds(80))
    let effects = voting.gossip(Stamp(generation: 9, value: 1)) + voting.advance(by: .milliseconds(100))
    #expect(effects.batches.count == 1)
    #expect(effects.prepares.isEmpty)
  }

  @Test func `a voter takes the role from a far proposer at most once in ten seconds`() throws {
    var voting = voter(proposersQuorum: .seconds(10))
    let ballot = try #require(voting.request(.add(1), within: .seconds(60)).prepares.first)
    voting.receive(.prepare(Ballot(counter: ballot.counter + 1, seat: 1, random: 0)), from: 1)
    var response = try #require(voting.fixture.pollResponses[Peer(1).address])
    response.highestBallot = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)
    voting.respondToPolls(with: response, from: Peer(1))
    #expect(voting.advance(by: .milliseconds(9999)).prepares.isEmpty)
    #expect(voting.advance(by: .milliseconds(1)).prepares.count == 1)
  }

  @Test func `a takeover after a timeout does not delay one from a far proposer`() throws {
    var voting = voter(proposersQuorum: .zero)
    voting.request(.add(1), within: .seconds(60))
    var response = VoterFixture.pollResponse(1)
    response.highestBallot = Ballot(counter: try voting.takeOver().counter + 1, seat: 1, random: 0)
    response.quorumDistance = .milliseconds(80)
    #expect(voting.respondToPolls(with: response, from: Peer(1)).prepares.count == 1)
  }

  @Test func `one late response changes no distance`() {
    var voting = voter(proposersQuorum: .zero)
    for seat in [1, 2] { respondLate(from: seat, to: &voting) }
    #expect(voting.receive(.poll(nonce: 1), from: 1).pollResponses.map(\.quorumDistance) == [roundTrip])
  }

  @Test func `a voter waits for a proposer that is far from it, but near a quorum`() {
    var voting = voter(proposersQuorum: .zero)
    voting.fixture.pollResponses[Peer(1).address] = nil
    for _ in 0..<10 {
      voting.advance(by: .seconds(1))
      respondLate(from: 1, to: &voting)
    }
    #expect((voting.request(.add(1)) + voting.advance(by: .milliseconds(159))).prepares.isEmpty)
    #expect(voting.advance(by: .milliseconds(82)).prepares.count == 1)
  }

  @Test func `no distance that a proposer claims delays a takeover beyond the longest timeout`() {
    var voting = voter(proposersQuorum: .seconds(4000))
    voting.gossip(Stamp(generation: 9, value: 1))
    #expect(voting.advance(by: .seconds(180)).prepares.count == 1)
  }

  @Test func `no takeover timeout is shorter than twice the way to the proposer and its quorum`() {
    var voting = voter(proposersQuorum: .milliseconds(80))
    let minimumWait = Int(((roundTrip + .milliseconds(80)) * 2).microseconds / 1000)
    voting.gossip(Stamp(generation: 9, value: 1))
    #expect(voting.advance(by: .milliseconds(minimumWait - 1)).prepares.isEmpty)
    #expect(voting.advance(by: .milliseconds(minimumWait / 2 + 2)).prepares.count == 1)
  }
}
