// Builds the `Member` values that users see. Two of their facts are not stored in the member list: whether the member
// holds our stamp, and whether a dead member's name is active at another address. We compute both on demand, so that a
// new stamp need not update all entries.

extension Member {
  /// All members in address order, compared with `stamp`, which this node has held since `changedAt`.
  static func all(
    in members: Membership, localAddress: Address, stamp: Stamp, since changedAt: Instant, at now: Instant
  )
    -> [Member]
  {
    let namesakes = Namesakes(in: members)
    return (0..<members.count).map { index in
      let member = members[index]
      let httpPort = member.httpPort == 0 ? nil : member.httpPort
      var listed = Member(
        name: member.name, address: member.address, httpPort: httpPort, status: member.state.status,
        incarnation: member.incarnation, roundTrip: member.isActive ? member.roundTrip.estimate : nil,
        isSelf: member.address == localAddress, version: member.version.text)
      listed.clusterSize = member.clusterSize.map(Int.init)
      if listed.isSelf {
        listed.stamp = stamp
        listed.lastHeard = .zero
      } else {
        listed.stamp = member.stamp
        listed.lastHeard = member.lastContact.map { max(now - $0, .zero) }
        listed.convergence = Convergence(of: member, against: stamp, since: changedAt)
      }
      if member.state == .dead, namesakes.haveReplaced(member) { listed.status = .replaced }
      return listed
    }
  }
}

extension Convergence {
  /// Classifies a member, given that we have held this stamp since `changedAt`; nil if the member is not active.
  init?(of member: MemberEntry, against stamp: Stamp, since changedAt: Instant) {
    guard member.isActive else { return nil }
    guard let memberStamp = member.stamp, let lastContact = member.lastContact else {
      self = .unheard
      return
    }
    if memberStamp.covers(stamp) {
      self = .current
    } else if lastContact > changedAt {
      self = .behind
    } else {
      // We have not heard from the member since our stamp changed, so it may have caught up.
      self = .unheard
    }
  }
}

extension Stamp {
  /// Whether this stamp equals the other, or is a later write.
  func covers(_ other: Stamp) -> Bool {
    if self == other { return true }
    // Generation 0 is a node's initial value. It may be greater, but it is not a write, and no other node adopts it.
    return generation > 0 && self > other
  }
}

/// How many other active members are in each class of `Convergence`.
package struct ConvergenceCount: Equatable, Sendable {
  package var current = 0
  package var behind = 0
  package var unheard = 0

  package init() {}

  init(of classes: [Convergence]) {
    for convergence in classes {
      switch convergence {
      case .current: current += 1
      case .behind: behind += 1
      case .unheard: unheard += 1
      }
    }
  }
}
