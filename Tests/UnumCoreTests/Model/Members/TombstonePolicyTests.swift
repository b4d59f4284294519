// When a tombstone leaves the member list.
//
// A tombstone is the record of a member that died or left. `Peer(0)` is the node itself. `start` is time zero.

import Testing

@testable import UnumCore

struct TombstonePolicyTests {
  /// The highest plausible incarnation. Incarnations begin as start times, so this is a reading of the clock.
  private static let ceiling = NodeFixture.wall

  /// We have left, at the start. Peer 1 is alive, peer 2 died after 20 s, and peer 3 left after 10 s.
  private static func members(incarnationOfDead incarnation: UInt64 = ceiling) -> Membership {
    var members = Context.withPeers(3).members
    members.update(at: 0, to: Peer(0).record(.left), since: start)
    members.update(at: 2, to: Peer(2).record(.dead, incarnation: incarnation), since: start + .seconds(20))
    members.update(at: 3, to: Peer(3).record(.left), since: start + .seconds(10))
    return members
  }

  private static func policy(lifetime: Duration = .seconds(3600)) -> TombstonePolicy {
    var settings = Settings()
    settings.tombstoneLifetime = lifetime
    return TombstonePolicy(localAddress: Peer(0).address, settings, ceiling: ceiling)
  }

  private static func names(_ members: Membership) -> [String] { (0..<members.count).map { members[$0].name } }

  @Test func `each tombstone expires after its own lifetime, and our own record never does`() {
    var members = Self.members()
    // The lifetime is 3,600 s. It began at second 10 for p3, and at second 20 for p2.
    let steps: [(second: Int, forgotten: [String])] = [
      (3610, []), (3611, ["p3"]), (3620, []), (3621, ["p2"]), (99_999, []),
    ]

    for step in steps {
      let forgotten = Self.policy().forgetExpired(in: &members, at: start + .seconds(step.second))
      #expect(forgotten.map(\.name) == step.forgotten)
    }

    #expect(Self.names(members) == ["p0", "p1"])
  }

  @Test(arguments: [(lifetime: 3600, secondsListed: 60), (lifetime: 30, secondsListed: 30)])
  func `a tombstone above the ceiling stays for a minute at most`(lifetime: Int, secondsListed: Int) {
    var members = Self.members(incarnationOfDead: Self.ceiling + 1)
    let policy = Self.policy(lifetime: .seconds(lifetime))
    let diedAt = start + .seconds(20)

    _ = policy.forgetExpired(in: &members, at: diedAt + .seconds(secondsListed))
    #expect(Self.names(members).contains("p2"))

    _ = policy.forgetExpired(in: &members, at: diedAt + .seconds(secondsListed + 1))
    #expect(!Self.names(members).contains("p2"))
  }
}
