// Whether members hold our stamp. Each datagram carries its sender's stamp, so a node can tell without asking.

/// How a member's copy compares with ours, as far as we know from its own datagrams in the incarnation that we list.
@nonexhaustive public enum Convergence: String, Equatable, Sendable, CaseIterable {
  /// The member held our stamp or a greater one when we last heard from it, and keeps at least that while it runs.
  case current = "current"
  /// The member held an older stamp when we heard from it after we got ours; it may have ours by now. Or nobody has
  /// written yet, and it has another initial value.
  case behind = "behind"
  /// We have not heard from the member since we got our stamp, so we do not know what it holds.
  case unheard = "unheard"
}
