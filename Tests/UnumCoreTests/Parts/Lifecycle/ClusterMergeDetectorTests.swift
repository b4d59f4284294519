// A node warns if a process responds at a lost member's address and brings unknown members: two clusters have merged.

import Testing

@testable import UnumCore

struct ClusterMergeDetectorTests {
  /// The nodes a, b, c and d, with a as their seed.
  private func cluster() -> Harness {
    var harness = Harness()
    harness.start("a")
    for name in ["b", "c", "d"] { harness.start(name, seeds: ["a"]) }
    harness.run(.seconds(10))
    return harness
  }

  private func warnings(_ harness: Harness) -> [Address] {
    let reports = harness.log.map(\.effect).reports
    return reports.compactMap { if case .unknownGroup(let address, _) = $0 { address } else { nil } }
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

  /// Peers 2 and 3 die, and the address book keeps only peer 3. That peer returns. Then a second peer appears: either
  /// peer 2, or a stranger.
  @Test(arguments: [(secondNumber: 2, isUnknown: false), (secondNumber: 9, isUnknown: true)])
  func `a member that returns is known, although the address book had no room for it`(
    secondNumber: Int, isUnknown: Bool
  ) throws {
    var fixture = NodeFixture { $0.addressBookSize = 1 }
    fixture.join([Peer(1), Peer(2), Peer(3)])
    fixture.advance(by: .seconds(10))
    for lost in [Peer(2), Peer(3)] {
      fixture.silence(lost)
      fixture.advance(until: lost, is: .dead, within: .seconds(60))
    }
    let whileLost = fixture.advance(by: .seconds(2))
    let join = try #require(whileLost.sent(.join, to: Peer(3).address).last)
    let returned = Peer(3).inNextIncarnation
    let second = Peer(secondNumber).inNextIncarnation

    fixture.receiveAck(for: join, from: returned)
    var effects = fixture.receive(from: second, rumours: [second.record()])
    // A stranger is listed only after it has joined.
    if isUnknown { effects += fixture.join([second]) }

    let didWarn = effects.reports.contains(.unknownGroup(through: returned.address, member: second.address))
    #expect(didWarn == isUnknown)
    #expect(fixture.member(second)?.status == .alive)
  }

  @Test func `a healed partition, a restarted member and a later newcomer cause no warning`() {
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
