// Whom a node names as missing after its restart.
//
// A node remembers only the addresses of its earlier members. So a missing member appears by address until the node has
// met it again, and then by name. `lost` is a time in microseconds since 1970, or nil for an active member.

import Testing

@testable import UnumCore

struct MissingMembersTests {
  /// A restarted node in a cluster of three. It last ran with peers 1 and 2, and had lost peer 9 long before.
  private var fixture = NodeFixture(lastSeen: [
    RememberedMember(address: Peer(1).address, lost: nil),
    RememberedMember(address: Peer(2).address, lost: nil),
    RememberedMember(address: Peer(9).address, lost: 1),
  ]) { $0.size = 3 }

  @Test mutating func `a status shows remembered addresses only while the member list is shorter than the size`() {
    fixture.join([Peer(2)])
    #expect(fixture.status.rememberedAddresses == [Peer(1).address])

    fixture.join([Peer(1)])
    #expect(fixture.status.rememberedAddresses.isEmpty)

    // Dead members stay listed, so the list is still complete.
    fixture.responding = []
    fixture.advance(by: .seconds(60))
    #expect(fixture.status.rememberedAddresses.isEmpty)
  }

  @Test mutating func `a node knows who is missing while it waits or is cut off`() {
    let address1 = Peer(1).address.description
    let address2 = Peer(2).address.description
    #expect(fixture.node.health.missingMembers == [address2, address1])

    // With two of three nodes there is a majority, so the node stops waiting.
    fixture.join([Peer(2)])
    fixture.advance(by: .seconds(2))
    #expect(fixture.node.health.missingMembers.isEmpty)

    fixture.responding = []
    fixture.advance(by: .seconds(60))
    #expect(fixture.node.health.missingMembers == [Peer(2).name, address1])
  }

  @Test func `a long list of missing members is cut short`() {
    let lost = (1...11).map { RememberedMember(address: Peer($0).address, lost: nil) }
    let health = NodeFixture(lastSeen: lost) { $0.size = 12 }.node.health

    #expect(health.missingMembers.count == 8)
    #expect(health.omittedMissingCount == 3)
  }

  @Test(arguments: [
    (goal: CopyGoal.all, behind: [Peer(1).address.description]),
    (goal: .majority, behind: []),
  ])
  mutating func `a write names a remembered address only if it needs that member`(goal: CopyGoal, behind: [String]) {
    fixture.join([Peer(2)])
    fixture.advance(by: .seconds(2))
    _ = fixture.handle(.setRequested(5, RequestID(1)))

    var effects = fixture.handle(.copiesWanted(Stamp(generation: 1, value: 5), goal, within: .seconds(1), RequestID(2)))
    effects += fixture.advance(by: .seconds(2))

    #expect(effects.receipts.map(\.behind) == [behind])
  }
}
