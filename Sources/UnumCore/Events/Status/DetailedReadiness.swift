// A node's readiness with its reasons, and the summary that clients see.

/// Whether a ready node is in contact with other nodes, and so whether its value is up to date.
package enum Connectivity: Equatable, Sendable {
  /// The node shares the value with active members.
  case synchronised
  /// The node needs no peers: it is a majority by itself, or knows of no other node.
  case first
  /// The node is cut off; see `Readiness.alone`.
  case alone
}

/// Whether a node may serve clients, and if not, why: the response to `/readyz`. `Readiness` is its public summary.
package enum DetailedReadiness: Equatable, Sendable {
  /// The node is waiting for the cluster's stamp. Can move to: any other.
  case starting
  /// The node may serve clients. Can move to: unreachable, notStoring, withoutSeat, leaving.
  case ready(Connectivity)
  /// A member says that our advertised address does not lead to us. We refuse writes, because members do not list us
  /// and would ignore our datagrams. Can move to: any other.
  case unreachable(AdvertisedAddressProblem, by: Address)
  /// An incompatible peer may hold the value, and nobody else has sent an authoritative stamp. Can move to: any other.
  case blockedByPeer(IncompatiblePeer)
  /// The node has met too few nodes, so a node that it has not met may hold a later value. Can move to: any other.
  case withoutMajority(met: Int, needed: Int)
  /// The node serves clients, but is a voter whose disk has no seat yet. Can move to: any other.
  case withoutSeat(Connectivity)
  /// The disk failed, for this reason: the node refuses writes, but keeps gossiping. An error lasts until a restart; a
  /// disk that only timed out may recover. Reads are not affected: `serving` is the node's connectivity, or nil
  /// if the node is unready for another reason too. Can move to: any other.
  case notStoring(String, serving: Connectivity?)
  /// The node was asked to stop: it announces that it is leaving, and drains its connections. Can move to: nothing.
  case leaving

  /// Whether writes are refused at once. A starting node makes them wait, and a leaving node finishes its requests.
  var refusesWrites: Bool {
    switch self {
    case .unreachable, .blockedByPeer, .withoutMajority: true
    case .starting, .ready, .withoutSeat, .notStoring, .leaving: false
    }
  }
}

extension Readiness {
  package init(_ readiness: DetailedReadiness) {
    switch readiness {
    case .starting: self = .starting
    case .ready(let connectivity), .withoutSeat(let connectivity), .notStoring(_, let connectivity?):
      self = connectivity == .alone ? .alone : .ready
    case .unreachable, .blockedByPeer, .withoutMajority, .notStoring(_, nil): self = .unready
    case .leaving: self = .leaving
    }
  }
}
