// Builds the `Member` values that users see. They add whether a member holds our stamp, and whether a dead member's
// name is active at another address. Both are computed on demand, or each new stamp would have to update all entries.

extension Member {
  /// All members in address order, compared with `stamp`, which this node has held since `changed`.
  static func all(in members: Membership, ourselves: Address, stamp: Stamp, since changed: Instant, at now: Instant)
    -> [Member]
  {
    let namesakes = Namesakes(in: members)
    return (0..<members.count).map { index in
      let member = members[index]
      let isSelf = member.address == ourselves
      let isReplaced = !member.isActive && namesakes.haveReplaced(member)
      var listed = Member(
        name: member.name, address: member.address, httpPort: member.httpPort,
        status: isReplaced && member.state == .dead ? .replaced : member.state.status, incarnation: member.incarnation,
        stamp: isSelf ? stamp : member.stamp,
        lastHeard: isSelf ? .zero : member.heard.map { max(now - $0, .zero) },
        roundTrip: member.roundTrip.estimate,
        convergence: isSelf ? nil : Convergence(of: member, against: stamp, since: changed), isSelf: isSelf,
        version: member.version.text)
      listed.timeGone = member.isActive || isReplaced ? nil : max(now - member.since, .zero)
      return listed
    }
  }
}

extension Convergence {
  /// Classifies a member, given that we have held this stamp since `changed`; nil if the member is not active.
  init?(of member: MemberEntry, against stamp: Stamp, since changed: Instant) {
    guard member.isActive else { return nil }
    guard let held = member.stamp, let heard = member.heard else {
      self = .unheard
      return
    }
    self = held.covers(stamp) ? .current : heard > changed ? .behind : .unheard
  }
}

extension Stamp {
  /// Whether this is the other stamp or a later one. Nobody adopts an initial value, so a greater one is not later.
  func covers(_ other: Stamp) -> Bool { self == other || self > other && generation > 0 }
}

/// How many active members other than ourselves are in each class of `Convergence`.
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
