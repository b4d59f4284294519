// What `/members` concludes from the member list.
//
// A member is *current* if it has reported the node's stamp, *behind* if it has reported an older one since the node's
// stamp changed, and otherwise *unheard*. `Peer(n)` is at index n of the list. `Peer(0)` is the node itself. `start` is
// time zero.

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
    // Member 4 was never heard. Member 5 is heard after the view's time, which must not give a negative age.
    let contacts = [
      (index: 1, stamp: Self.stamp, second: 5),
      (index: 2, stamp: .initial, second: 11),
      (index: 3, stamp: .initial, second: 10),
      (index: 5, stamp: Self.stamp, second: 21),
    ]
    for (index, stamp, second) in contacts {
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

  @Test func `current, behind and unheard members are counted separately`() {
    let count = ConvergenceCount(of: [.unheard, .behind, .unheard, .current, .unheard, .behind])
    #expect(count.current == 1)
    #expect(count.behind == 2)
    #expect(count.unheard == 3)
  }

  @Test(arguments: [
    (old: Record.State.dead, new: Record.State.alive, incarnationLead: 1, shown: MemberStatus.replaced),
    (old: .dead, new: .suspect, incarnationLead: 1, shown: .replaced),
    (old: .dead, new: .alive, incarnationLead: 0, shown: .dead),
    (old: .dead, new: .dead, incarnationLead: 1, shown: .dead),
    (old: .left, new: .alive, incarnationLead: 1, shown: .left),
  ])
  func `a dead member is replaced if a later, active process has its name`(
    old: Record.State, new: Record.State, incarnationLead: Int, shown: MemberStatus
  ) {
    var members = Context.withPeers(2).members
    var successor = Peer(2).record(new, incarnation: Peer(1).incarnation + UInt64(incarnationLead))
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

  @Test(arguments: 2...5)
  func `one later process among earlier ones of the same name replaces a member`(successorIndex: Int) {
    var members = Context.withPeers(5).members
    members.update(at: 1, to: Peer(1).record(.dead), since: start)

    for index in 2...5 {
      var namesake = Peer(index).record(incarnation: 1)
      if index == successorIndex { namesake.incarnation = Peer(1).incarnation + 1 }
      namesake.name = Peer(1).name
      members.update(at: index, to: namesake, since: start)
    }

    #expect(Self.views(members)[1].status == .replaced)
  }

  @Test func `a namesake that refutes a suspicion does not replace a member that ran beside it`() {
    var members = Context.withPeers(2).members
    // Peer 1 still responded at second 5, when peer 2 was listed already. So they are different nodes.
    members.updateObservations(at: 1) { $0.extendLifespan(to: start + .seconds(5)) }
    members.update(at: 1, to: Peer(1).record(.dead), since: start + .seconds(6))
    var namesake = Peer(2, named: Peer(1).name)
    namesake.incarnation += 10
    members.update(at: 2, to: namesake.record(.suspect), since: start + .seconds(10))

    namesake.incarnation += 1
    members.update(at: 2, to: namesake.record(.alive), since: start + .seconds(11))

    #expect(Self.views(members)[1].status == .dead)
  }
}
