// Why `/readyz` says no, or a write is refused. No reason keeps a node from serving the value that it has.

package enum UnreadyReason: Equatable, Sendable {
  /// The node is waiting for the cluster's stamp.
  case starting
  /// An incompatible peer may hold the value, and nobody else has sent an authoritative stamp.
  case blockedByPeer(IncompatiblePeer)
  /// The node has met too few nodes, so a node that it has not met may hold a later value.
  case withoutMajority(met: Int, needed: Int)
  /// A member says that our advertised address does not lead to us. We refuse plain writes, because members do not
  /// list us and would ignore our datagrams.
  case unreachable(AdvertisedAddressProblem, by: Address)
  /// The node is a voter whose disk has no seat yet.
  case withoutSeat
  /// The disk failed, for this reason.
  case notStoring(String)
  /// The node was asked to stop.
  case leaving

  /// Whether writes are refused at once. A starting node makes them wait, and a leaving node finishes its requests. A
  /// failed disk has its own result, `notStored`.
  var refusesWrites: Bool {
    switch self {
    case .unreachable, .blockedByPeer, .withoutMajority: true
    case .starting, .withoutSeat, .notStoring, .leaving: false
    }
  }
}
