// When a tombstone leaves the member list.

import Testing

@testable import UnumCore

struct TombstonePolicyTests {
  private static let ceiling = NodeFixture.wall

  /// We have left, at the start. Peer 1 is alive, peer 2 died after 20 s, and peer 3 left after 10 s.
  private static func members(incarnationOfDead incarnation: UInt64 = ceiling) -> Membership {
    var members = Context.withPeers(3).members
    members.update(at: 0, to: Peer(0).record(.left), since: start)
    members.update(at: 2, to: Peer(2).record(.dead, incarnation: incarnation), since: start + .seconds(20))
    members.update(at: 3, to: Peer(3).record(.left), since: start + .seconds(10))
    return members
  }

  private static func retention(capacity: Int = 100, lifetime: Duration = .seconds(3600)) -> TombstonePolicy {
    var settings = Settings()
    settings.maximumMembers = capacity
    settings.tombstoneLifetime = lifetime
    return TombstonePolicy(localAddress: Peer(0).address, settings, ceiling: ceiling)
  }

  private static func names(_ members: Membership) -> [String] { (0..<members.count).map { members[$0].name } }

  @Test func `a full list evicts its oldest tombstone, but never an active member or this node`() {
    var members = Self.members()
    #expect(Self.retention(capacity: 5).makeRoom(in: &members))
    #expect(members.count == 4)
    #expect(Self.retention(capacity: 4).makeRoom(in: &members))
    #expect(Self.names(members) == ["p0", "p1", "p2"])
    #expect(Self.retention(capacity: 3).makeRoom(in: &members))
    #expect(Self.names(members) == ["p0", "p1"])
    #expect(!Self.retention(capacity: 2).makeRoom(in: &members))
    #expect(members.count == 2)
  }

  @Test func `each tombstone expires after its own lifetime, and our own record never does`() {
    var members = Self.members()
    func forgotten(after seconds: Int) -> [String] {
      Self.retention().forgetExpired(in: &members, at: start + .seconds(seconds)).map(\.name)
    }
    #expect([3610, 3611, 3620, 3621, 99_999].map(forgotten) == [[], ["p3"], [], ["p2"], []])
    #expect(Self.names(members) == ["p0", "p1"])
  }

  @Test(arguments: [(3600, 60), (30, 30)])
  func `a tombstone above the ceiling stays for a minute at most`(lifetime: Int, expected: Int) {
    var members = Self.members(incarnationOfDead: Self.ceiling + 1)
    let retention = Self.retention(lifetime: .seconds(lifetime))
    _ = retention.forgetExpired(in: &members, at: start + .seconds(20 + expected))
    #expect(Self.names(members).contains("p2"))
    _ = retention.forgetExpired(in: &members, at: start + .seconds(21 + expected))
    #expect(!Self.names(members).contains("p2"))
  }
}
