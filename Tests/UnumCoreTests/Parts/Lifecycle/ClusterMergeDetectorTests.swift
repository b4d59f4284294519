// What a node says when somebody answers at a lost member's address, and others come with it.

import Testing

@testable import UnumCore

@Suite struct ClusterMergeDetectorTests {
  /// a, b, c and d, of which all know a.
  private func cluster(change: @escaping (inout Settings) -> Void = { _ in }) -> Harness {
    var harness = Harness()
    harness.change = change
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
    #expect(harness["a"].activeMembers.count == 6 && Set(warnings(harness)) == [Harness.address("c")])
  }

  @Test func `members that return are not, although the address book had no room for them`() {
    var harness = cluster { $0.addressBookSize = 2 }
    for name in ["e", "f", "g", "h"] { harness.start(name, seeds: ["a"]) }
    harness.run(.seconds(10))
    harness.link(["a", "b"], ["c", "d", "e", "f", "g", "h"], isCut: true)
    harness.run(.seconds(20))
    harness.link(["a", "b"], ["c", "d", "e", "f", "g", "h"], isCut: false)
    harness.run(.seconds(10))
    #expect(harness["a"].activeMembers.count == 8)
    #expect(warnings(harness).isEmpty)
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
    #expect(harness["a"].activeMembers.count == 5 && warnings(harness).isEmpty)
  }
}
