// Distances between voters, and the takeovers that they cause and prevent.

import Testing

@testable import UnumCore

@Suite struct DistanceTests {
  /// A voter whose proposer, p1, says that its quorum is this far away.
  private func voter(proposersQuorum: Duration) -> VoterFixture {
    var voting = VoterFixture.seated()
    var answer = VoterFixture.answer(1)
    answer.quorumDistance = proposersQuorum
    voting.report(answer, from: Peer(1))
    voting.pass(3000)
    return voting
  }

  private let roundTrip = Duration.microseconds(2 * NodeFixture.delay)

  @Test func `a distance is the shortest round trip of the last four to eight seconds`() {
    var distance = Distance()
    let values = [9, 3, 7, 7, 8, 8, 8, 8, 9].enumerated().map { second, milliseconds in
      let now = Instant(microseconds: 0) + .seconds(10 + second)
      distance.note(sentAt: now - .milliseconds(milliseconds), answeredAt: now)
      return distance.value
    }
    #expect(values == [9, 3, 3, 3, 3, 3, 3, 3, 8].map { .milliseconds($0) })
  }

  @Test(arguments: [Int64.min, 6_000_000, 10_000_001, .max])
  func `a time that we cannot have sent lately is no round trip`(sentAt: Int64) {
    var distance = Distance()
    distance.note(sentAt: Instant(microseconds: sentAt), answeredAt: Instant(microseconds: 10_000_000))
    #expect(distance.value == nil)
  }

  @Test func `an answer to a poll repeats its time, and tells the distance to the nearest voters that can vote`() {
    var voting = voter(proposersQuorum: .zero)
    let sentAt = Instant(microseconds: 77)
    let answer = voting.hear(.poll(nonce: 1, sentAt: sentAt), from: 1).pollAnswers.first
    #expect(answer?.askedAt == sentAt)
    #expect(answer?.quorumDistance == roundTrip)
    for seat in [1, 2] {
      var failed = VoterFixture.answer(seat)
      failed.disk = .failed
      voting.report(failed, from: Peer(seat))
    }
    #expect(voting.hear(.poll(nonce: 2), from: 1).pollAnswers.map(\.quorumDistance) == [nil])
  }

  @Test(arguments: [0, 1])
  func `a client's write takes over at once if the proposer's quorum is above twice ours plus 5 ms`(above: Int) {
    var voting = voter(proposersQuorum: roundTrip * 2 + .milliseconds(5) + .microseconds(above))
    #expect(voting.ask(.add(1)).prepares.count == above)
  }

  @Test func `a round without clients is left to a far proposer`() {
    var voting = voter(proposersQuorum: .milliseconds(80))
    let effects = voting.gossip(Stamp(generation: 9, value: 1)) + voting.pass(100)
    #expect(effects.batches.count == 1)
    #expect(effects.prepares.isEmpty)
  }

  @Test func `a voter takes the role from a far proposer at most once in ten seconds`() throws {
    var voting = voter(proposersQuorum: .seconds(10))
    let ballot = try #require(voting.ask(.add(1), within: .seconds(60)).prepares.first)
    voting.hear(.prepare(Ballot(counter: ballot.counter + 1, seat: 1, random: 0)), from: 1)
    var answer = try #require(voting.fixture.pollAnswers[Peer(1).address])
    answer.highest = Ballot(counter: ballot.counter + 1, seat: 1, random: 0)
    voting.report(answer, from: Peer(1))
    #expect(voting.pass(9999).prepares.isEmpty)
    #expect(voting.pass(1).prepares.count == 1)
  }

  @Test func `no takeover timeout is shorter than twice the way to the proposer and its quorum`() {
    var voting = voter(proposersQuorum: .milliseconds(80))
    let least = Int(((roundTrip + .milliseconds(80)) * 2).microseconds / 1000)
    voting.gossip(Stamp(generation: 9, value: 1))
    #expect(voting.pass(least - 1).prepares.isEmpty)
    #expect(voting.pass(least / 2 + 2).prepares.count == 1)
  }
}
