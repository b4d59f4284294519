// A node's readiness with its reasons, and the summary that clients see.

/// Whether a ready node is in contact with other nodes, and so whether its value is up to date.
package enum Connectivity: Equatable, Sendable {
  /// It shares the value with active members.
  case synchronised
  /// It knows of no other node: it has no seeds, or all of them are the node itself.
  case first
  /// It knows of other nodes, but none is active.
  case alone
}

/// Whether a node may serve clients, and if not, why: the answer to `/readyz`. `NodeState` is its public summary.
package enum DetailedNodeState: Equatable, Sendable {
  /// It is waiting for the cluster's stamp. Can move to: any other.
  case starting
  /// It may serve clients. Can move to: unreachable, notStoring, withoutSeat, leaving.
  case ready(Connectivity)
  /// A member says that our advertised address does not lead to us. Members do not list us, and would not take our
  /// writes from a datagram, so we refuse them. Can move to: any other.
  case unreachable(AdvertisedAddressProblem, by: Address)
  /// The value may be where we cannot read it, and no compatible node has sent an authoritative stamp. Can move to: any
  /// other.
  case heldBack(IncompatiblePeer)
  /// It has met too few nodes to believe that none holds a later value. Can move to: any other.
  case withoutMajority(met: Int, needed: Int)
  /// It knows the value and serves clients, but it is a voter whose disk has yet to get its seat. Can move to: any
  /// other.
  case withoutSeat(Connectivity)
  /// Its disk failed, for this reason: it takes no writes, but keeps gossiping. After an error that lasts until
  /// somebody restarts it; a disk that only timed out may still answer. Can move to: any other.
  case notStoring(String)
  /// It was asked to stop: it announces that it is leaving, and connections are drained. Can move to: nothing.
  case leaving

  /// Whether a write is refused at once. It waits while the node starts, and a node that leaves finishes its requests.
  var refusesWrites: Bool {
    switch self {
    case .unreachable, .heldBack, .withoutMajority: true
    case .starting, .ready, .withoutSeat, .notStoring, .leaving: false
    }
  }
}

extension NodeState {
  package init(_ readiness: DetailedNodeState) {
    switch readiness {
    case .starting: self = .starting
    case .ready(let connectivity), .withoutSeat(let connectivity): self = connectivity == .alone ? .alone : .ready
    case .unreachable, .heldBack, .withoutMajority, .notStoring: self = .unready
    case .leaving: self = .leaving
    }
  }
}
