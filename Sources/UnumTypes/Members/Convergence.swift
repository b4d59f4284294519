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
}
