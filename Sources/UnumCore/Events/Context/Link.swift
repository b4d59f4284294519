// What connects a datagram's sender with this node. `Lifecycle` knows the seeds, and `IdentityKeeper` decides by this
// whether another identity may be our cluster's.

enum Link {
  /// The sender is our seed, or is `known` while no seed is left to answer.
  case expected
  /// The sender is a member or a lost one, answers our request, has us as its seed, or knows a silent seed of ours.
  case known
  /// Nothing but our address connects us, which a member of the sender's cluster may have had before.
  case unrelated
}
