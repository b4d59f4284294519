// One voter as nodes report it. A state's byte on the wire is the position of its case, so add cases only at the end.

/// Whether a voter can vote now, and if not, why. The raw value is its name in JSON and in metrics.
@nonexhaustive public enum VoterState: String, Codable, CaseIterable, Sendable {
  /// The voter has recently responded to the others, and its disk works and holds its seat.
  case voting
  /// No active member has the voter's name.
  case away
  /// The voter is an active member, but the other voters get no response from it.
  case cutOff = "cut_off"
  /// The voter's disk has reported an error.
  case diskFailed = "disk_failed"
  /// An fsync on the voter's disk has not returned for several seconds.
  case diskHung = "disk_hung"
  /// The voter's disk does not hold its seat: the disk is new, or the voters have not bootstrapped yet.
  case noSeat = "no_seat"
  /// The voter has no seat, and its disk has the identity of another voter's, because a data directory was copied.
  case diskCopied = "disk_copied"

  /// Decodes a state from its name. An unknown name, from a later release, becomes ``away``. Nodes treat unknown states
  /// in datagrams in the same way.
  public init(from decoder: any Swift.Decoder) throws {
    let name = try decoder.singleValueContainer().decode(String.self)
    self = VoterState(rawValue: name) ?? .away
  }
}

/// One of the voters, and its state.
public struct VoterStatus: Codable, Equatable, Sendable {
  /// The name of the voter.
  public var name: String
  /// Whether the voter can vote now. If another node reports the state, it may be a few seconds old.
  public var state: VoterState

  package init(name: String, state: VoterState) {
    self.name = name
    self.state = state
  }
}
