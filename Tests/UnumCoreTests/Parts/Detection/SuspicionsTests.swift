// How suspicions begin, gather accusers and end. `SuspicionTests` has the timing of a single one.

import Testing

@testable import UnumCore

struct SuspicionsTests {
  @Test func `our own failed probe of a suspect is one more accuser, and each suspicion is counted once`() {
    var fixture = NodeFixture.settled(peers: 3) {
      // Our pings of the suspect come too late to accuse.
      $0.suspectPingInterval = .seconds(30)
      $0.suspicionMaximum = .seconds(60)
    }
    fixture.responding = []
    #expect(fixture.advance(atMost: .seconds(1)) { $0.node.detector.probe.attempt != nil })
    guard let target = fixture.node.detector.probe.attempt?.target else { return }
    let reporter = (1...3).map { Peer($0) }.first { $0.address != target }!
    let accused = (1...3).map { Peer($0) }.first { $0.address == target }!
    fixture.accuse(accused, by: reporter)
    #expect(fixture.status.counters.suspicions == 1)
    fixture.advance(by: .milliseconds(400))
    #expect(fixture.node.detector.suspicions[target]?.accusers == [reporter.address, Peer(0).address])
    #expect(fixture.status.counters.suspicions == 1)
  }

  @Test func `a rumour of death shortens a suspicion as much as full confirmation does`() throws {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.responding.removeFirst()
    fixture.accuse(Peer(1), by: Peer(2))
    let said = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.dead, accuser: Peer(2).address)])
    #expect(said.changes(of: Peer(1)) == [])
    #expect(fixture.member(Peer(1))?.status == .suspect)
    let died = try #require(fixture.timeline(.seconds(3)).first { [$0.effect].changes(of: Peer(1)) == [.dead] }).at
    #expect((500...600).contains(died), "\(died) ms")
  }

  @Test func `a rumour of death is attributed to its accuser, or to its sender if it names none`() {
    for (accuser, reporter) in [(Peer(3).address, Peer(3).address), (nil, Peer(1).address)] as [(Address?, Address)] {
      var fixture = NodeFixture()
      fixture.join([Peer(1), Peer(2), Peer(3)])
      let told = fixture.receive(from: Peer(1), rumours: [Peer(2).record(.dead, accuser: accuser)])
      let reasons = told.reports.compactMap {
        if case .memberChanged(_, Peer(2).address, _, .suspect, let reason) = $0 { reason } else { nil }
      }
      #expect(reasons == [.reported(by: reporter)])
    }
  }
}
