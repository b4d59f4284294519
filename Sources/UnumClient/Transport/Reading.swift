/// A node's stamp, with the time that its timer has left. That time is not part of the stamp, because it differs with
/// each response.
public struct Reading: Equatable, Sendable {
  /// The node's stamp. Its `timer` has the whole duration, and the value that follows.
  public var stamp: Stamp
  /// How long the timer had left when the node responded; nil without a timer, or if the node had a later stamp by
  /// then. It is zero if the timer has expired, and the voters have not yet agreed on the value that follows.
  public var timeLeft: Duration?
  /// The state of the node that responded; nil if it is not known. Unless it is `ready`, the stamp of a plain read may
  /// be stale. It is not encoded.
  public var state: Readiness?

  /// Makes a reading from its parts.
  public init(stamp: Stamp, timeLeft: Duration? = nil) {
    self.stamp = stamp
    self.timeLeft = timeLeft
  }
}

extension Reading: Codable {
  private enum CodingKeys: String, CodingKey { case timeLeft = "left_ms" }

  /// Decodes the fields of a stamp, and the optional `left_ms`.
  public init(from decoder: any Swift.Decoder) throws {
    let left = try decoder.container(keyedBy: CodingKeys.self).decodeIfPresent(UInt32.self, forKey: .timeLeft)
    self.init(stamp: try Stamp(from: decoder), timeLeft: left.map { .milliseconds($0) })
  }

  /// Encodes the reading as `/get` does.
  public func encode(to encoder: any Swift.Encoder) throws {
    try stamp.encode(to: encoder)
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encodeIfPresent(timeLeft.map { $0.microseconds / 1000 }, forKey: .timeLeft)
  }
}
