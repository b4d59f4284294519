// What connects a datagram's sender with this node. `Lifecycle` knows the seeds, and `IdentityKeeper` decides by this
// whether another identity may be our cluster's.

enum Link {
  /// The sender is our seed, or is `known` while no seed is left to answer.
  case expected
  /// The sender is a member, answers our request, has us as its seed, or knows a silent seed of ours.
  case known
  /// The sender only takes us for the member that had our address before.
  case unrelated
}
