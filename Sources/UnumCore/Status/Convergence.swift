// Whether members have converged on our stamp, for one member and for all.
//
// Each datagram carries its sender's stamp, so a node can answer without asking anybody. Rejected: two classes, current
// and behind (a member that we have not heard from since a write is neither).

/// How a member's copy compares with ours, as far as we know from its own datagrams in the incarnation that we list.
public enum Convergence: String, Equatable, Sendable, CaseIterable {
  /// It held our stamp or a greater one when we last heard from it. Stamps only grow, so it keeps at least that for as
  /// long as its process lives.
  case current = "current"
  /// We heard from it after we got our stamp, and it held an older one: it may have ours by now. Or nobody has written
  /// yet, and it has another initial value.
  case behind = "behind"
  /// We have not heard from it since we got our stamp, so we do not know what it holds.
  case unheard = "unheard"

  /// Classifies a member, given that we have held this stamp since `changed`; nil if the member is not active.
  init?(of member: MemberEntry, against stamp: Stamp, since changed: Instant) {
    guard member.isActive else { return nil }
    guard let held = member.stamp, let heard = member.heard else {
      self = .unheard
      return
    }
    // We never adopt an initial value, so a greater one is not ahead of ours.
    self = held == stamp || (held > stamp && held.generation > 0) ? .current : heard > changed ? .behind : .unheard
  }
}

/// How many active members other than ourselves are in each class of `Convergence`.
package struct ConvergenceCount: Equatable, Sendable {
  package var current = 0
  package var behind = 0
  package var unheard = 0

  package init() {}

  /// Counts these classes.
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
