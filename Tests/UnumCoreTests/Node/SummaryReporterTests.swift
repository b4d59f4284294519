// The summaries of members and state that a node logs: when they come, and whom they list.

import Testing

@testable import UnumCore

private struct Summary {
  /// Counted from the call of `summaries(during:)`.
  var millisecond: Int
  var listedCount: Int
  var activeCount: Int

  /// Nil if the effect is not a summary.
  init?(_ effect: Effect, at millisecond: Int = 0) {
    guard case .report(.summary(let members, let active, _)) = effect else { return nil }
    self.millisecond = millisecond
    listedCount = members.count
    activeCount = active
  }
}

extension NodeFixture {
  fileprivate mutating func summaries(during duration: Duration) -> [Summary] {
    timeline(duration).compactMap { Summary($0.effect, at: $0.at) }
  }
}

struct SummaryReporterTests {
  @Test func `members and state are reported every five seconds`() {
    var fixture = NodeFixture()

    let summaries = fixture.summaries(during: .seconds(16))

    #expect(summaries.map(\.millisecond) == [5_000, 10_000, 15_000])
  }

  @Test func `changes are reported within a second, in at most one summary a second`() {
    var fixture = NodeFixture()

    // A member joins 500 ms after a periodic summary, so the next summary is allowed 500 ms later.
    fixture.advance(by: .milliseconds(5_500))
    fixture.join([Peer(1)])
    let afterJoin = fixture.summaries(during: .seconds(2))
    #expect(afterJoin.map(\.millisecond) == [500])
    #expect(afterJoin.map(\.activeCount) == [2])

    // The stamp changes every 100 ms, for four seconds.
    var peer = Peer(1)
    var times: [Int] = []
    for millisecond in stride(from: 0, to: 4_000, by: 100) {
      peer.stamp = Stamp(generation: peer.stamp.generation + 1, value: 0)
      fixture.receive(from: peer)
      let summaries = fixture.summaries(during: .milliseconds(100))
      times += summaries.map { millisecond + $0.millisecond }
    }
    let gaps = zip(times, times.dropFirst()).map { earlier, later in later - earlier }
    #expect(gaps.allSatisfy { $0 >= 1_000 })
    #expect(times.count == 4)
  }

  @Test func `a timed write that is only repeated waits for the periodic summary`() {
    var fixture = NodeFixture()
    fixture.advance(by: .milliseconds(5_500))
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(1))

    let writes: [(value: Int64, summaries: Int)] = [
      (value: 7, summaries: 1),
      (value: 7, summaries: 0),
      (value: 8, summaries: 1),
    ]
    for write in writes {
      var effects = fixture.request(Write(.setTimed(write.value, for: .seconds(60), then: 0)))
      effects += fixture.advance(by: .milliseconds(1_100))
      let summaries = effects.compactMap { Summary($0) }
      #expect(summaries.count == write.summaries)
    }
  }

  @Test func `an interval of zero turns summaries off`() {
    var fixture = NodeFixture { $0.reportInterval = .zero }
    fixture.join([Peer(1)])

    let summaries = fixture.summaries(during: .seconds(12))

    #expect(summaries.isEmpty)
  }

  @Test func `above 32 members a summary lists only those that changed`() {
    var fixture = NodeFixture()
    fixture.join((1...32).map { Peer($0) })
    fixture.advance(by: .seconds(6))
    var peer = Peer(7)
    peer.incarnation += 1
    fixture.receive(from: peer, rumours: [peer.record()])

    let summaries = fixture.summaries(during: .seconds(8))

    // The first summary lists peer 7, and the second nobody. The 33rd member is the node itself.
    #expect(summaries.map(\.listedCount).prefix(2) == [1, 0])
    #expect(summaries.allSatisfy { $0.activeCount == 33 })
  }

  @Test func `a summary of thirty-two members lists all, whoever changed`() {
    var fixture = NodeFixture()
    fixture.join((1...31).map { Peer($0) })

    let summaries = fixture.summaries(during: .seconds(12))

    #expect(!summaries.isEmpty)
    #expect(summaries.allSatisfy { $0.listedCount == 32 })
  }

  @Test func `an interval below a second is kept after a change`() {
    var fixture = NodeFixture { $0.reportInterval = .milliseconds(300) }
    fixture.advance(by: .milliseconds(1_000))
    fixture.join([Peer(1)])

    let summaries = fixture.summaries(during: .seconds(1))

    // The last summary came at 900 ms, which is 100 ms before the join.
    #expect(summaries.map(\.millisecond) == [200, 500, 800])
  }
}
