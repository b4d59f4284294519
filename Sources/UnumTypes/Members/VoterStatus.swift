// One voter as nodes report it. A state's byte on the wire is the position of its case, so add cases only at the end.

/// Whether a voter can vote now, and if not, why. The raw value is its name in JSON and in metrics.
public enum VoterState: String, Codable, CaseIterable, Sendable {
  /// It has lately answered a poll, with a working disk that holds its seat.
  case voting
  /// No active member has its name.
  case away
  /// It is an active member, but the other voters get no answer from it.
  case cutOff = "cut_off"
  /// Its disk has reported an error.
  case diskFailed = "disk_failed"
  /// A sync of its disk has been under way for seconds.
  case diskHung = "disk_hung"
  /// Its disk does not hold the seat of its name: it is new, or the voters have not all met yet.
  case noSeat = "no_seat"
}

/// One of the voters, and its state.
public struct VoterStatus: Codable, Equatable, Sendable {
  /// The name of the voter.
  public var name: String
  /// Whether it can vote now. At another node than this voter, the state may be a few seconds old.
  public var state: VoterState

  package init(name: String, state: VoterState) {
    self.name = name
    self.state = state
  }
}
