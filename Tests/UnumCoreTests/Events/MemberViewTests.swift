// What `/members` concludes from the member list.

import Testing

@testable import UnumCore

struct MemberViewTests {
  private static let stamp = Stamp(generation: 5, value: 1)

  /// This node has held its stamp since the tenth second, and it is the twentieth now.
  private static func views(_ members: Membership) -> [Member] {
    Member.all(
      in: members, localAddress: Peer(0).address, stamp: stamp, since: start + .seconds(10), at: start + .seconds(20))
  }

  @Test func `a member is behind only if we heard its older stamp after we got ours`() {
    var members = Context.withPeers(5).members
    for (index, stamp, second) in [(1, Self.stamp, 5), (2, .initial, 11), (3, .initial, 10), (5, Self.stamp, 21)] {
      members.updateObservations(at: index) {
        $0.recordStamp(stamp)
        $0.recordContact(at: start + .seconds(second), durability: .inMemory)
      }
    }
    members.update(at: 5, to: Peer(5).record(.dead), since: start)
    let views = Self.views(members)
    #expect(views.map(\.convergence) == [nil, .current, .behind, .unheard, .unheard, nil])
    #expect(views.map(\.lastHeard) == [.zero, .seconds(15), .seconds(9), .seconds(10), nil, .zero])
    #expect(views.map(\.stamp) == [Self.stamp, Self.stamp, .initial, .initial, nil, Self.stamp])
    #expect(views.filter(\.isSelf).map(\.name) == ["p0"])
  }

  @Test func `only an inactive member has a time since it went`() {
    var members = Context.withPeers(3).members
    members.update(at: 1, to: Peer(1).record(.dead), since: start + .seconds(5))
    members.update(at: 2, to: Peer(2).record(.left), since: start + .seconds(8))
    #expect(Self.views(members).map(\.timeGone) == [nil, .seconds(15), .seconds(12), nil])
  }

  @Test func `each class is counted by itself`() {
    let count = ConvergenceCount(of: [.unheard, .behind, .unheard, .current, .unheard, .behind])
    #expect([count.current, count.behind, count.unheard] == [1, 2, 3])
  }

  @Test(arguments: [
    (Record.State.dead, Record.State.alive, 1, MemberStatus.replaced), (.dead, .suspect, 1, .replaced),
    (.dead, .alive, 0, .dead), (.dead, .dead, 1, .dead), (.left, .alive, 1, .left),
  ])
  func `a dead member is replaced if a later, active process has its name`(
    old: Record.State, new: Record.State, later: Int, shown: MemberStatus
  ) {
    var members = Context.withPeers(2).members
    var successor = Peer(2).record(new, incarnation: Peer(1).incarnation + UInt64(later))
    successor.name = Peer(1).name
    members.update(at: 1, to: Peer(1).record(old), since: start)
    members.update(at: 2, to: successor, since: start)
    #expect(Self.views(members)[1].status == shown)
  }

  @Test func `a member with the losing value of our generation is behind`() {
    var members = Context.withPeers(1).members
    members.updateObservations(at: 1) {
      $0.recordStamp(Stamp(generation: Self.stamp.generation, value: Self.stamp.value - 1))
      $0.recordContact(at: start + .seconds(11), durability: .inMemory)
    }
    #expect(Self.views(members)[1].convergence == .behind)
  }

  @Test(arguments: 2...5) func `one later process among earlier ones of the same name replaces a member`(later: Int) {
    var members = Context.withPeers(5).members
    members.update(at: 1, to: Peer(1).record(.dead), since: start)
    for index in 2...5 {
      var namesake = Peer(index).record(incarnation: index == later ? Peer(1).incarnation + 1 : 1)
      namesake.name = Peer(1).name
      members.update(at: index, to: namesake, since: start)
    }
    #expect(Self.views(members)[1].status == .replaced)
  }

  @Test func `a namesake that refutes a suspicion does not replace a member that ran beside it`() {
    var members = Context.withPeers(2).members
    members.updateObservations(at: 1) { $0.extendLifespan(to: start + .seconds(5)) }
    members.update(at: 1, to: Peer(1).record(.dead), since: start + .seconds(6))
    for (state, later) in [(Record.State.suspect, 10), (.alive, 11)] {
      var namesake = Peer(2).record(state, incarnation: Peer(1).incarnation + UInt64(later))
      namesake.name = Peer(1).name
      members.update(at: 2, to: namesake, since: start + .seconds(later))
    }
    #expect(Self.views(members)[1].status == .dead)
  }
}
