// How suspicions begin, gather accusers and end. `SuspicionTests` has the timing of a single one.

import Testing

@testable import UnumCore

struct SuspicionsTests {
  @Test func `our own failed probe of a suspect is one more accuser, and each suspicion is counted once`() throws {
    var fixture = NodeFixture.settled(peers: 3) {
      // Delay the extra pings that a suspect gets, so that only the regular probe can make us an accuser.
      $0.suspectPingInterval = .seconds(30)
      $0.suspicionMaximum = .seconds(60)
    }
    fixture.responding = []
    let isProbing = fixture.advance(atMost: .seconds(1)) { $0.node.detector.probe.attempt != nil }
    #expect(isProbing)
    let target = try #require(fixture.node.detector.probe.attempt?.target)
    let reporter = try #require(Peer.numbered(1...3).first { $0.address != target })

    fixture.accuse(Peer(at: target), by: reporter)
    #expect(fixture.status.counters.suspicions == 1)

    // The probe fails, which adds this node, peer 0, to the accusers.
    fixture.advance(by: .milliseconds(400))
    #expect(fixture.node.detector.suspicions[target]?.accusers == [reporter.address, Peer(0).address])
    #expect(fixture.status.counters.suspicions == 1)
  }

  @Test func `a rumour of death shortens a suspicion as much as full confirmation does`() throws {
    var fixture = NodeFixture.settled(peers: 5)
    fixture.silence(Peer(1))
    fixture.accuse(Peer(1), by: Peer(2))

    let effects = fixture.receive(from: Peer(2), rumours: [Peer(1).record(.dead, accuser: Peer(2).address)])
    #expect(effects.changes(of: Peer(1)) == [])
    #expect(fixture.member(Peer(1))?.status == .suspect)

    let timeline = fixture.timeline(.seconds(3))
    let diedAt = try #require(timeline.times(when: Peer(1), becomes: .dead).first)
    // The shortest suspicion lasts 500 ms, and the node checks it every 100 ms.
    #expect((500...600).contains(diedAt))
  }

  @Test(arguments: [(accuser: Peer(3).address, reporter: Peer(3).address), (accuser: nil, reporter: Peer(1).address)])
  func `a rumour of death is attributed to its accuser, or to its sender if it names none`(
    accuser: Address?, reporter: Address
  ) {
    var fixture = NodeFixture()
    fixture.join([Peer(1), Peer(2), Peer(3)])

    let effects = fixture.receive(from: Peer(1), rumours: [Peer(2).record(.dead, accuser: accuser)])

    let reasons = effects.reports.compactMap { report -> StatusChangeReason? in
      guard case .memberChanged(name: _, Peer(2).address, from: _, to: .suspect, because: let reason) = report else {
        return nil
      }
      return reason
    }
    #expect(reasons == [.reported(by: reporter)])
  }
}
