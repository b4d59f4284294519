// A claim about a member, and the order in which one claim replaces another.
//
// An incarnation is a number that only the member itself raises, when it restarts or refutes a suspicion. The order is
// SWIM's (section 4.2): a higher incarnation replaces a lower one, and within an incarnation the worse state replaces
// the better one. So "suspect in incarnation 5" replaces "alive in 5", and the member refutes it with "alive in 6".

/// A claim about one member: the unit of gossip.
package struct Record: Equatable, Sendable {
  /// The member's UDP address, which identifies it.
  package var address: Address
  package var incarnation: UInt64
  package var state: State
  /// The `Settings.size` that the member states in this incarnation, if any. It is only reported, like the version. It
  /// is declared here to fill the padding after the state.
  package var clusterSize: UInt16?
  package var name: String
  package var httpPort: UInt16
  /// The release that the member runs in this incarnation.
  package var version: SoftwareVersion
  /// The node that suspected the member or declared it dead; nil in the other states. It plays no part in `outranks`.
  /// `MergeResult` counts a second accuser as a confirmation of the suspicion.
  package var accuser: Address?
  /// Whether there is evidence of a crash: a node lost its TCP connection to the member, and was refused a new one.
  /// This is an addition to SWIM (see `ConnectionMonitor`).
  package var hasEvidence = false

  /// The claimed state of a member, from best to worst. Only a higher incarnation leads back to a better state.
  package enum State: UInt8, Comparable, CaseIterable, Sendable {
    /// The member is running. Can move to: suspect, dead, left.
    case alive = 0
    /// The member has failed a probe. Can move to: dead, left, and alive by a higher incarnation.
    case suspect
    /// Some member's suspicion timer ran out. Can move to: left, and alive by a higher incarnation.
    case dead
    /// The member left gracefully. Can move to: alive or dead, by a higher incarnation.
    case left

    package static func < (lhs: State, rhs: State) -> Bool { lhs.rawValue < rhs.rawValue }
  }

  /// Whether this claim replaces the other: by incarnation, and then by state.
  package func outranks(_ other: Record) -> Bool {
    if incarnation != other.incarnation { return incarnation > other.incarnation }
    return state > other.state
  }

  package init(
    address: Address, incarnation: UInt64, state: State, name: String, httpPort: UInt16,
    version: SoftwareVersion = .unknown, clusterSize: UInt16? = nil, accuser: Address? = nil
  ) {
    self.address = address
    self.incarnation = incarnation
    self.state = state
    self.name = name
    self.httpPort = httpPort
    self.version = version
    self.clusterSize = clusterSize
    self.accuser = accuser
  }

  /// A node's own record when it starts at this address.
  package init(_ identity: Identity, incarnation: UInt64, clusterSize: Int? = nil) {
    self.init(
      address: identity.address, incarnation: incarnation, state: .alive, name: identity.name,
      httpPort: identity.httpPort, version: identity.version, clusterSize: clusterSize.map(UInt16.init(clamping:)))
  }
}

extension Record.State {
  /// Whether the state says that the member has failed, or may have.
  var isAccusation: Bool { self == .suspect || self == .dead }

  /// Whether the member is gone. Its record stays for a while, so that late rumours cannot bring it back.
  var isTombstone: Bool { self == .dead || self == .left }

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
  /// The incarnation of a process that starts now. It is the wall-clock time, so a restarted member begins with a
  /// higher incarnation than it had before.
  var firstIncarnation: UInt64 { min(max(wall, 1), Now.maximumFirstIncarnation) }

  /// The year 2255, in microseconds since 1970. The range above it is left for refutations.
  private static let maximumFirstIncarnation: UInt64 = 1 << 53
}
