// What a client asks to write, and what it gets back. Nodes, the HTTP interface and the client all use these types.

/// A change of the value, and what it depends on and waits for.
public struct Write: Equatable, Sendable {
  /// What to do with the value.
  @nonexhaustive public enum Change: Equatable, Sendable {
    /// Replaces the value.
    case set(Int64)
    /// Replaces the value for a time within `Stamp.Timer.durations`, after which `then` follows. If that is nil, the
    /// previous value follows, or what was to follow a running timer. Any later write cancels the timer.
    case setTimed(Int64, for: Duration, then: Int64?)
    /// Turns one bit on or off, from 0 (the lowest) to 63. With voters that is atomic. Without, it is a write on the
    /// node's present value, and two at once can collide like any others.
    case setBit(Int, to: Bool)
    /// Adds this amount, which may be negative, atomically. It needs voters.
    case add(Int64)
  }

  /// What to do with the value.
  public var change: Change
  /// The stamp that must be the present one (compare-and-swap); nil if any will do. It needs voters.
  public var condition: Stamp?
  /// How many members must hold the write before it returns; nil to wait for none. A member with a disk counts once the
  /// write is on that disk. Without voters this is not consensus: a concurrent write may still replace it.
  public var copies: CopyGoal?
  /// How long a node waits for the voters and the copies together, if there are either; nil for two seconds. The most
  /// is two minutes with voters, and without them an hour, or five minutes over HTTP.
  public var timeout: Duration?
  /// Whether the write takes the node's clock, in milliseconds since 1970, as its generation. It then wins over all
  /// earlier writes on every side of a partition, provided that no stamp there is ahead of that clock. With voters
  /// every write wins over earlier ones, so this changes nothing.
  public var isForced: Bool

  /// Makes a write from its parts.
  public init(
    _ change: Change, ifCurrent condition: Stamp? = nil, waitFor copies: CopyGoal? = nil, timeout: Duration? = nil,
    isForced: Bool = false
  ) {
    self.change = change
    self.condition = condition
    self.copies = copies
    self.timeout = timeout
    self.isForced = isForced
  }

  /// Whether the write depends on the present value, which only a cluster with voters can know.
  public var needsVoters: Bool { if case .add = change { true } else { condition != nil } }

  /// Checks the duration or the bit. Nodes and clients do this before anything else.
  /// - Throws: `invalid` if it is out of range.
  public func validate() throws(StoreError) {
    switch change {
    case .setTimed(_, let duration, _) where !Stamp.Timer.durations.contains(duration):
      throw StoreError(.invalid, "Nothing was written: a timer runs for 1 s to 30 days, and \(duration) is not that.")
    case .setBit(let bit, _) where !(0..<Int64.bitWidth).contains(bit):
      throw StoreError(.invalid, "Nothing was written: bits are numbered from 0 to 63, and \(bit) is not.")
    case .set, .setTimed, .setBit, .add: break
    }
  }

  /// The timeout, or the default if the write waits for copies; nil leaves the time to the node.
  package var timeLimit: Duration? { timeout ?? copies.map { _ in Write.usualTimeout } }

  /// The default wait for copies: short enough for people, and long enough to notice dead members.
  package static let usualTimeout: Duration = .seconds(2)
}

/// A write that has succeeded.
public struct WriteResult: Equatable, Sendable {
  /// The new stamp. With voters, no other write gets the same one.
  public var stamp: Stamp
  /// Who holds the write, and how long that took; nil unless it waited for copies.
  public var receipt: Receipt?
  /// Why a write that was to be forced is only a plain one, as a sentence; otherwise nil.
  public var warning: String?

  /// Makes a result from its parts.
  public init(stamp: Stamp, receipt: Receipt? = nil, warning: String? = nil) {
    self.stamp = stamp
    self.receipt = receipt
    self.warning = warning
  }
}

extension WriteResult: Encodable {
  private enum CodingKeys: CodingKey { case warning }

  /// Writes the answer to `/set`: the receipt if there is one, and else the stamp; and any warning.
  public func encode(to encoder: any Swift.Encoder) throws {
    try receipt?.encode(to: encoder) ?? stamp.encode(to: encoder)
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encodeIfPresent(warning, forKey: .warning)
  }
}
