// What a client may ask about the copies of its write, and what it learns.

/// How many members must hold a write, including the node that accepted it.
@nonexhaustive public enum CopyGoal: Equatable, Sendable {
  /// More than half of the cluster's stated size, or of the number of active members if that is greater. The size must
  /// be stated.
  case majority
  /// As many members as the cluster's stated size. If more are active, all active members. Without a size, the active
  /// members and the dead ones that were not replaced. A member that expects watches counts once they have applied the
  /// write.
  case all
  /// This many members. For 1 or less, the node itself is enough.
  case count(Int)

  /// Parses `?wait=` or `--wait`.
  package init?(text: String) {
    switch text {
    case CopyGoal.majority.text: self = .majority
    case CopyGoal.all.text: self = .all
    default:
      guard let count = Int(countText: text, in: 1...Int.max) else { return nil }
      self = .count(count)
    }
  }

  /// The goal as it is written in `?wait=`.
  package var text: String {
    switch self {
    case .majority: "majority"
    case .all: "all"
    case .count(let count): "\(max(count, 1))"
    }
  }
}

/// How far a write had been replicated when the wait for its copies ended.
public struct Receipt: Equatable, Sendable {
  /// The stamp of the write.
  public var stamp: Stamp
  /// How many members are known to hold the write, or a later one. A member with a disk
  /// counts only once it has stored the write, except for a voter in a wait for ``CopyGoal/majority``. For
  /// ``CopyGoal/all``, its expected watches must also have applied the write.
  public var copies: Int
  /// How many of those copies are on a disk.
  public var onDisk: Int
  /// How many copies were wanted.
  public var needed: Int
  /// The names of some members that have not confirmed the write. With ``CopyGoal/all``, this includes dead members
  /// even if the wait succeeds. Otherwise missing members (see ``ValueCount/gone``) are named only if the active ones
  /// cannot meet the goal.
  public var behind: [String]
  /// How long the node waited for the copies.
  public var waited: Duration
  /// How many members ``CopyGoal/all`` stands for.
  public var members: Int
  /// Whether an earlier write has replaced this one; nil if the node cannot tell.
  package var isSuperseded: Bool?
  /// The members in `behind` that report a failed disk. It serves the node's message, and is not encoded.
  package var unableToStore: [String] = []
  /// The members in `behind` that wait only for an expected watch. It is not encoded either.
  package var withWatchBehind: [String] = []

  /// What became of a write.
  package enum Outcome: Equatable, Sendable {
    /// Enough members hold the write.
    case copied
    /// Too few members held the write in time.
    case tooFewCopies
    /// An earlier write replaced the write.
    case overwritten
    /// A greater stamp replaced the write, and no member knows whether it is earlier or later.
    case unknown
  }

  /// What became of the write.
  package var outcome: Outcome {
    guard let isSuperseded else { return .unknown }
    if isSuperseded { return .overwritten }
    return copies >= needed ? .copied : .tooFewCopies
  }

  /// Makes a receipt from its parts.
  /// - Parameter isSuperseded: whether an earlier write has replaced this one; nil if that is unknown.
  public init(
    stamp: Stamp, copies: Int, onDisk: Int, needed: Int, members: Int, behind: [String], waited: Duration,
    isSuperseded: Bool? = false
  ) {
    self.stamp = stamp
    self.copies = copies
    self.onDisk = onDisk
    self.needed = needed
    self.members = members
    self.behind = behind
    self.waited = waited
    self.isSuperseded = isSuperseded
  }
}

extension Receipt: Codable {
  private enum CodingKeys: String, CodingKey {
    case copies, behind, superseded
    case onDisk = "on_disk"
    case needed = "wanted"
    case members = "of"
    case waited = "waited_ms"
  }

  /// Decodes the response to `/set/<n>?wait=…`.
  public init(from decoder: any Swift.Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    stamp = try Stamp(from: decoder)
    copies = try fields.decode(Int.self, forKey: .copies)
    onDisk = try fields.decode(Int.self, forKey: .onDisk)
    needed = try fields.decode(Int.self, forKey: .needed)
    members = try fields.decode(Int.self, forKey: .members)
    behind = try fields.decode([String].self, forKey: .behind)
    waited = Duration(jsonMilliseconds: try fields.decode(Double.self, forKey: .waited))
    isSuperseded = try fields.decodeIfPresent(Bool.self, forKey: .superseded)
  }

  /// Encodes the fields of the stamp and of the receipt as one object.
  public func encode(to encoder: any Swift.Encoder) throws {
    try stamp.encode(to: encoder)
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(copies, forKey: .copies)
    try fields.encode(onDisk, forKey: .onDisk)
    try fields.encode(needed, forKey: .needed)
    try fields.encode(members, forKey: .members)
    try fields.encode(behind, forKey: .behind)
    try fields.encode(waited.milliseconds, forKey: .waited)
    try fields.encode(isSuperseded, forKey: .superseded)
  }
}
