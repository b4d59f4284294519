// What a node says about itself when it is asked: the state behind `/members` and `/metrics`, and the small views that
// a checker takes after each step. `Node/Node+Status.swift` fills them in.
//
// They are copies. Rejected: opening the member list itself to other modules, which would then depend on its layout.

/// How a member's copy compares with ours, as far as we know from its own datagrams in the incarnation that we list.
package enum Convergence: String, Equatable, Sendable, CaseIterable {
  /// It held our stamp or a greater one when we last heard from it. Stamps only grow, so it keeps at least that for as
  /// long as its process lives.
  case current = "current"
  /// We heard from it after we got our stamp, and it held an older one: it may have ours by now.
  case behind = "behind"
  /// We have not heard from it since we got our stamp, so we do not know what it holds.
  case unheard = "unheard"

  /// Classifies a member, given that we have held this stamp since `changed`; nil if the member is not active.
  init?(of member: Member, against stamp: Stamp, since changed: Instant) {
    guard member.isActive else { return nil }
    guard let held = member.stamp, let heard = member.heard else {
      self = .unheard
      return
    }
    self = held >= stamp ? .current : heard > changed ? .behind : .unheard
  }
}

/// One member, as this node sees it.
package struct MemberView: Equatable, Sendable {
  package var name: String
  package var address: Address
  package var httpPort: UInt16
  package var status: MemberStatus
  package var incarnation: UInt64
  /// The greatest stamp that it sent us in this incarnation; nil when it sent none.
  package var stamp: Stamp?
  /// The time since we last heard from it; nil when we never did. Zero for ourselves.
  package var lastHeard: Duration?
  /// Smoothed round-trip time; nil when it was never measured.
  package var roundTrip: Duration?
  /// Nil for ourselves and for members that are not active.
  package var convergence: Convergence?
  /// Whether it is this node.
  package var isSelf: Bool
  /// The key of the last sealed datagram that came from it; nil if none came. The owner of the node's seal fills this
  /// in.
  package var sealKey: KeyID?
}

/// How many active members other than ourselves are in each class of `Convergence`.
package struct ConvergenceCount: Equatable, Sendable {
  package var current = 0
  package var behind = 0
  package var unheard = 0
  package init() {}
}

/// A node's whole public state, copied out at one moment.
package struct StatusSnapshot: Equatable, Sendable {
  package var stamp: Stamp
  /// Nil until the node is ready.
  package var readiness: Readiness?
  /// What members say is wrong with our advertised address; nil when they say nothing.
  package var addressProblem: RefusedAddress?
  package var isLeaving: Bool
  /// In address order, ourselves among them.
  package var members: [MemberView]
  package var convergence: ConvergenceCount
  /// Writes accepted by this node.
  package var sets: UInt64
  /// How many of them were replaced by concurrent writes, and may still come back.
  package var contestedWrites: Int
  /// How many were declared lost …
  package var lostWrites: UInt64
  /// … and how many of those came back anyway, through a node that we did not know of.
  package var restoredWrites: UInt64
  /// How many writes may have been lost; nobody can know.
  package var unknownWrites: UInt64
  /// The most recent losses, oldest first; at most `Losses.named`.
  package var recentLosses: [LostWrite]
  /// How many active members have an incarnation too far above our clock: one of the two clocks is wrong by days.
  package var clocksAhead: Int
  /// How many stamps we gave up because no clock allows them.
  package var retractions: UInt64
  /// 0 is healthy; each point slows our own accusations (Lifeguard, section IV.A).
  package var localHealth: Int
  package var counters: Counters
}

/// A node's record of one address, reduced to what merging compares.
package struct HeldClaim: Equatable, Sendable {
  package var address: Address
  package var incarnation: UInt64
  package var state: Record.State
}

/// A node's view of one member's copy of the value.
package struct ShownCopy: Equatable, Sendable {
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
