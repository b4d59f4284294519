// What a client asks to write, and what it gets back. Nodes, the HTTP interface and the client all use these types.

/// A change of the value, and what it depends on and waits for.
public struct Write: Equatable, Sendable {
  /// What to do with the value.
  public enum Change: Equatable, Sendable {
    /// Replace it with this one.
    case set(Int64)
    /// Add this amount, which may be negative, in one step that no other write can come between. It needs voters.
    case add(Int64)
  }

  /// What to do with the value.
  public var change: Change
  /// The stamp that must be the present one (compare-and-swap); nil if any will do. It needs voters.
  public var condition: Stamp?
  /// How many members must hold the write before it returns; nil to wait for none. A member with a disk counts once the
  /// write is on that disk. Without voters this is not consensus: a concurrent write may still replace it.
  public var copies: CopyGoal?
  /// How long a node waits for the voters and the copies together; nil for two seconds. It needs one of the two.
  ///
  /// With voters it is two minutes at most. Without, it is an hour at most, or five minutes over HTTP.
  public var timeout: Duration?

  /// Makes a write from its parts.
  public init(
    _ change: Change, ifCurrent condition: Stamp? = nil, waitFor copies: CopyGoal? = nil, timeout: Duration? = nil
  ) {
    self.change = change
    self.condition = condition
    self.copies = copies
    self.timeout = timeout
  }

  /// Whether it depends on the present value, which only a cluster with voters can know.
  public var needsVoters: Bool { if case .set = change { condition != nil } else { true } }

  /// The timeout, or the usual one if it waits for copies; nil leaves the time to the node.
  package var timeLimit: Duration? { timeout ?? copies.map { _ in Write.usualTimeout } }

  /// Short enough for people to wait, and long enough to notice dead members.
  package static let usualTimeout: Duration = .seconds(2)
}

/// A write that has succeeded.
public struct WriteResult: Equatable, Sendable {
  /// The new stamp. With voters, no other write gets the same one.
  public var stamp: Stamp
  /// Who holds the write, and how long that took; nil unless it waited for copies.
  public var receipt: Receipt?

  /// Makes a result from its parts.
  public init(stamp: Stamp, receipt: Receipt? = nil) {
    self.stamp = stamp
    self.receipt = receipt
  }
}

extension WriteResult: Encodable {
  /// Writes the answer to `/set`: the receipt if there is one, and else the stamp.
  public func encode(to encoder: any Swift.Encoder) throws {
    try receipt?.encode(to: encoder) ?? stamp.encode(to: encoder)
  }
}
