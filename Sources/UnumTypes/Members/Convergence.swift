// Whether members hold our stamp. Each datagram carries its sender's stamp, so a node can tell without asking.

/// How a member's stamp compares with this node's, according to the datagrams of the member's current incarnation.
@nonexhaustive public enum Convergence: String, Equatable, Sendable, CaseIterable {
  /// The member has reported this node's stamp, or a greater one.
  case current = "current"
  /// The member reported an older stamp after this node got its current stamp. The member may have caught up by now.
  /// Before the first write, this means that the member has a different initial value.
  case behind = "behind"
  /// The member has sent nothing since this node's stamp last changed, or has not responded to a status request.
  case unheard = "unheard"
}
