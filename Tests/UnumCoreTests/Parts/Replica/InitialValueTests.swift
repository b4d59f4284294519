// The value of generation 0 is a node's own setting. It never spreads, and a node reports a member that has another.

import Testing

@testable import UnumCore

struct InitialValueTests {
  private static let zero = Stamp(generation: 0, value: 0)

  /// A node that holds one stamp, after ten seconds beside a member that holds another.
  private func pair(ours: Stamp, theirs: Stamp) -> NodeFixture {
    var fixture = NodeFixture(restored: ours)
    var peer = Peer(1)
    peer.stamp = theirs
    fixture.join([peer])
    fixture.advance(by: .seconds(10))
    return fixture
  }

  enum Remedy: CaseIterable { case write, memberDies }

  @Test(arguments: Remedy.allCases)
  func `a greater initial value is not adopted, and is a fault until a write or its member's death`(remedy: Remedy) {
    var fixture = pair(ours: Self.zero, theirs: .initial)
    #expect(fixture.node.stamp == Self.zero)
    #expect(fixture.node.health.otherInitialValue?.value == 42)

    switch remedy {
    case .write: _ = fixture.handle(.setRequested(7, RequestID(1)))
    case .memberDies: fixture.responding = []
    }
    fixture.advance(by: .seconds(30))
    #expect(fixture.node.health.otherInitialValue == nil)
  }

  @Test func `there is no fault if the values agree, or once somebody has written`() {
    let written = Stamp(generation: 1, value: -5)
    for (ours, theirs) in [(Self.zero, Self.zero), (Self.zero, written), (written, Self.zero)] {
      let node = pair(ours: ours, theirs: theirs).node
      #expect(node.health.otherInitialValue == nil)
      #expect(node.stamp == max(ours, theirs))
    }
  }
}
