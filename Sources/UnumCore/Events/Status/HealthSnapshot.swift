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
  /// A seed that has lately answered in a way that we cannot understand, or else the member that holds us back.
  package var incompatiblePeer: IncompatiblePeer?
  package var consensus: ConsensusStatus?
  /// Why a write could not be forced now; nil if it could, and with voters.
  package var forceObstacle: ForcedWrite.ObstacleError?
  /// The stamp that the next write would be made on.
  package var latest: Stamp
}

/// What is wrong with our advertised address, and which member says so.
package struct AddressComplaint: Equatable, Sendable {
  package var why: AdvertisedAddressProblem
  package var by: Address
}
