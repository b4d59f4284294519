// A claim about a member, and the order in which one claim replaces another.
//
// The order is SWIM's (section 4.2): a higher incarnation replaces a lower one, and within an incarnation the worse
// state replaces the better one. Accusers are not part of that order, or merging would drop confirmations as known.

/// A claim about one member: the unit of gossip.
package struct Record: Equatable, Sendable {
  package var address: Address
  package var incarnation: UInt64
  package var state: State
  package var name: String
  package var httpPort: UInt16
  /// The release that the member runs in this incarnation.
  package var version: SoftwareVersion
  /// The accuser, when the state is suspect or dead; otherwise nil.
  package var accuser: Address?
  /// Whether a node saw its connection to the accused end, and the port refuse another one (see `ConnectionMonitor`).
  package var hasEvidence = false

  package init(
    address: Address, incarnation: UInt64, state: State, name: String, httpPort: UInt16,
    version: SoftwareVersion = .unknown, accuser: Address? = nil
  ) {
    self.address = address
    self.incarnation = incarnation
    self.state = state
    self.name = name
    self.httpPort = httpPort
    self.version = version
    self.accuser = accuser
  }

  /// A node's own record when it starts at this address.
  package init(_ identity: Identity, incarnation: UInt64) {
    self.init(
      address: identity.address, incarnation: incarnation, state: .alive, name: identity.name,
      httpPort: identity.httpPort, version: identity.version)
  }

  /// The claimed state of a member, in the order in which one claim outranks another of the same incarnation. Only the
  /// member itself can raise its incarnation and so return from any of them.
  package enum State: UInt8, Comparable, CaseIterable, Sendable {
    /// The member runs. Can move to: suspect, dead, left.
    case alive = 0
    /// The member did not answer. Can move to: dead, left, and alive by a higher incarnation.
    case suspect
    /// Some member's suspicion timer ran out. Can move to: left, and alive by a higher incarnation.
    case dead
    /// The member left gracefully. Can move to: alive or dead, by a higher incarnation.
    case left

    package static func < (left: State, right: State) -> Bool { left.rawValue < right.rawValue }
  }

  /// Whether this claim replaces the other: by incarnation, and then by state.
  package func outranks(_ other: Record) -> Bool {
    (incarnation, state) > (other.incarnation, other.state)
  }
}

extension Record.State {
  /// The state as shown to users.
  var status: MemberStatus {
    switch self {
    case .alive: .alive
    case .suspect: .suspect
    case .dead: .dead
    case .left: .left
    }
  }
}

extension Now {
  /// The incarnation of a process that starts now: its wall clock, capped at the year 2255 to leave room for refuting.
  var firstIncarnation: UInt64 { min(max(wall, 1), 1 << 53) }
}
