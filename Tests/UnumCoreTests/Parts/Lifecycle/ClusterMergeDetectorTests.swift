// What a node says when somebody responds at a lost member's address, and others come with it.

import Testing

@testable import UnumCore

struct ClusterMergeDetectorTests {
  /// a, b, c and d, of which all know a.
  private func cluster() -> Harness {
    var harness = Harness()
    for name in ["a", "b", "c", "d"] { harness.start(name, seeds: name == "a" ? [] : ["a"]) }
    harness.run(.seconds(10))
    return harness
  }

  private func warnings(_ harness: Harness) -> [Address] {
    harness.log.map(\.effect).reports.compactMap { if case .unknownGroup(let address, _) = $0 { address } else { nil } }
  }

  @Test func `another cluster that gets a lost member's address is reported`() {
    var harness = cluster()
    harness.crash("c")
    for name in ["x", "y"] { harness.start(name, seeds: ["x"]) }
    harness.run(.seconds(10))
    harness.start("c", seeds: ["x"])
    harness.run(.seconds(20))
    #expect(harness["a"].activeMembers.count == 6)
    #expect(Set(warnings(harness)) == [Harness.address("c")])
  }

  @Test(arguments: [(2, false), (9, true)])
  func `a member that returns is known, although the address book had no room for it`(
    follower: Int, warns: Bool
  ) throws {
    var fixture = NodeFixture { $0.addressBookSize = 1 }
    fixture.join([Peer(1), Peer(2), Peer(3)])
    fixture.advance(by: .seconds(10))
    for lost in [Peer(2), Peer(3)] {
      fixture.responding.removeAll { $0.address == lost.address }
      let isDead = fixture.advance(atMost: .seconds(60)) { $0.member(lost)?.status == .dead }
      try #require(isDead)
    }
    let contact = try #require(fixture.advance(by: .seconds(2)).sent(.join, to: Peer(3).address).last)
    var (first, second) = (Peer(3), Peer(follower))
    first.incarnation += 1
    second.incarnation += 1
    fixture.receive(.ack, from: first, nonce: contact.message.nonce, rumours: [first.record()])
    let effects = fixture.receive(from: second, rumours: [second.record()]) + (warns ? fixture.join([second]) : [])
    #expect(fixture.member(second)?.status == .alive)
    #expect(effects.reports.contains(.unknownGroup(through: first.address, member: second.address)) == warns)
  }

  @Test func `a partition that heals is not, nor a member that returns, nor a later newcomer`() {
    var harness = cluster()
    harness.link(["a", "b"], ["c", "d"], isCut: true)
    harness.run(.seconds(20))
    harness.link(["a", "b"], ["c", "d"], isCut: false)
    harness.run(.seconds(10))
    harness.crash("c")
    harness.run(.seconds(10))
    harness.start("c")
    harness.run(.seconds(15))
    harness.start("e", seeds: ["a"])
    harness.run(.seconds(10))
    #expect(harness["a"].activeMembers.count == 5)
    #expect(warnings(harness).isEmpty)
  }
}
