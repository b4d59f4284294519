import Testing

@testable import UnumCore

struct SummaryReporterTests {
  private static func summaries(_ line: [(at: Int, effect: Effect)]) -> [(at: Int, members: Int, active: Int)] {
    line.compactMap {
      if case .report(.summary(let members, let active, _)) = $0.effect { ($0.at, members.count, active) } else { nil }
    }
  }

  @Test func `members and state are reported every five seconds`() {
    var fixture = NodeFixture()
    #expect(Self.summaries(fixture.timeline(.seconds(16))).map(\.at) == [5_000, 10_000, 15_000])
  }

  @Test func `changes are reported within a second, in at most one summary a second`() {
    var fixture = NodeFixture()
    fixture.advance(by: .milliseconds(5_500))
    fixture.join([Peer(1)])
    let line = Self.summaries(fixture.timeline(.seconds(2)))
    #expect(line.map(\.at) == [500])
    #expect(line[0].active == 2)
    var at: [Int] = []
    for round in 0..<40 {
      var peer = Peer(1)
      peer.stamp = Stamp(generation: UInt64(round + 1), value: 0)
      fixture.receive(from: peer)
      at += Self.summaries(fixture.timeline(.milliseconds(100))).map { $0.at + round * 100 }
    }
    #expect(zip(at, at.dropFirst()).allSatisfy { $1 - $0 >= 1_000 })
    #expect(at.count == 4)
  }

  @Test func `a timed write that is only repeated waits for the periodic summary`() {
    var fixture = NodeFixture()
    fixture.advance(by: .milliseconds(5_500))
    fixture.join([Peer(1)])
    fixture.advance(by: .seconds(1))
    let counts = [7, 7, 8].map { (value: Int64) in
      let effects = fixture.handle(.writeRequested(.setTimed(value, for: .seconds(60), then: 0), RequestID(1)))
      return Self.summaries(effects.map { (0, $0) } + fixture.timeline(.milliseconds(1_100))).count
    }
    #expect(counts == [1, 0, 1])
  }

  @Test func `an interval of zero turns summaries off`() {
    var fixture = NodeFixture { $0.reportInterval = .zero }
    fixture.join([Peer(1)])
    #expect(Self.summaries(fixture.timeline(.seconds(12))).isEmpty)
  }

  @Test func `above 32 members a summary lists only those that changed`() {
    var fixture = NodeFixture()
    fixture.join((1...32).map { Peer($0) })
    fixture.advance(by: .seconds(6))
    var peer = Peer(7)
    peer.incarnation += 1
    fixture.receive(from: peer, rumours: [peer.record()])
    let line = Self.summaries(fixture.timeline(.seconds(8)))
    #expect(line.map(\.members).prefix(2) == [1, 0])
    #expect(line.allSatisfy { $0.active == 33 })
  }

  @Test func `a summary of thirty-two members lists all, whoever changed`() {
    var fixture = NodeFixture()
    fixture.join((1...31).map { Peer($0) })
    let summaries = fixture.advance(by: .seconds(12)).reports.compactMap {
      if case .summary(let members, _, _) = $0 { members.count } else { nil }
    }
    #expect(!summaries.isEmpty && summaries.allSatisfy { $0 == 32 }, "\(summaries)")
  }

  @Test func `an interval below a second is kept after a change`() {
    var fixture = NodeFixture { $0.reportInterval = .milliseconds(300) }
    fixture.advance(by: .milliseconds(1_000))
    fixture.join([Peer(1)])
    let summaries = fixture.timeline(.seconds(1)).filter {
      if case .report(.summary) = $0.effect { true } else { false }
    }
    #expect(summaries.map(\.at) == [200, 500, 800])
  }
}
