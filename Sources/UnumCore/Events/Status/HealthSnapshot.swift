// What the protocol knows of this node's standing faults. The node's owner makes alarms from these facts and its own.

/// A node's faults at one moment. Making the snapshot does not scan the members.
package struct HealthSnapshot: Equatable, Sendable {
  package var readiness: DetailedReadiness
  /// Whether the node is cut off, also while another fault makes it unready.
  package var isCutOff: Bool
  /// How many members are active, this node included.
  package var activeCount: Int
  package var diskFailure: String?
  package var addressComplaint: AddressComplaint?
  /// A seed that has recently sent an incompatible response, or else the member that keeps this node from being ready.
  package var incompatiblePeer: IncompatiblePeer?
  package var consensus: ConsensusStatus?
  /// Why a write could not be forced now; nil if it could, and with voters.
  package var cannotForceReason: ForcedWrite.CannotForceError?
  /// The stamp that the next write would be made on.
  package var latest: Stamp
  /// Whether no seed has responded, although all seeds have had enough time.
  package var areSeedsSilent = false
  /// The active members that share the first name in `ConsensusStatus.duplicated`.
  package var duplicateVoters: [Address] = []
  package var otherInitialValue: InitialValue?
  package var blockedMember: BlockedMember?

  /// The value that an active member started with, while nobody has written.
  package struct InitialValue: Equatable, Sendable {
    package var name: String
    package var address: Address
    package var value: Int64
  }

  /// A member that the failure detector lists as dead, but that still responds to notifies over HTTP.
  package struct BlockedMember: Equatable, Sendable {
    package var name: String
    package var address: Address
    /// A member whose datagrams do arrive, but with other keys.
    package var unreadable: IncompatiblePeer?
  }
}

/// What is wrong with our advertised address, and which member says so.
package struct AddressComplaint: Equatable, Sendable {
  package var problem: AdvertisedAddressProblem
  package var reporter: Address
}
