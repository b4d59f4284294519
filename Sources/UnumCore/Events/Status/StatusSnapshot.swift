// What a node says about itself when it is asked: the state behind `/members` and `/metrics`, and the small views that
// a checker takes after each step. `Node+Queries.swift` fills them in.
//
// They are copies, so that other modules do not depend on the layout of the member list.

/// A node's state, copied out at one moment.
public struct StatusSnapshot: Equatable, Sendable {
  /// The value and its generation.
  public var stamp: Stamp
  /// What is left of the stamp's timer; nil without one, and zero while the voters have yet to agree on the end.
  public var timeLeft: Duration?
  /// Nil until the node is ready.
  package var readiness: Connectivity?
  /// What members say is wrong with our advertised address; nil when they say nothing.
  package var addressProblem: AdvertisedAddressProblem?
  package var isLeaving: Bool
  /// In address order, ourselves among them.
  public var members: [Member]
  package var convergence: ConvergenceCount
  /// Writes accepted by this node.
  public var sets: UInt64
  /// How many of them were replaced by a stamp that was not written on top of them.
  public var overwrittenWrites: UInt64
  /// How many of them were replaced by a stamp whose lineage does not show whether it was written on top of them.
  public var unknownWrites: UInt64
  /// How many active members have an incarnation too far above our clock: one of the two clocks is wrong by days.
  public var clocksAhead: Int
  /// How many stamps we retracted because they were above the ceiling.
  package var retractions: UInt64
  /// 0 is healthy; each point slows our own accusations (Lifeguard, section IV.A).
  public var localHealth: Int
  package var counters: Counters
  /// Nil without voters.
  public var consensus: ConsensusStatus?
}

/// A node's record of one address, reduced to what merging compares.
package struct RecordSnapshot: Equatable, Sendable {
  package var address: Address
  package var incarnation: UInt64
  package var state: Record.State
}

/// A node's view of one member's copy of the value.
package struct PeerCopySnapshot: Equatable, Sendable {
  package var address: Address
  package var incarnation: UInt64
  package var stamp: Stamp?
  package var convergence: Convergence?

  package init(address: Address, incarnation: UInt64, stamp: Stamp?, convergence: Convergence?) {
    self.address = address
    self.incarnation = incarnation
    self.stamp = stamp
    self.convergence = convergence
  }
}
