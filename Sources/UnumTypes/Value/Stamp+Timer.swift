// The timer of a timed write. It is part of the stamp, so two writes that differ only in their timers have different
// stamps, and the greater one wins. The time that is left is not part of the stamp: each node counts that down by
// itself.

extension Stamp {
  /// How long a value holds, and which value follows.
  public struct Timer: Comparable, Hashable, Sendable {
    /// The value that is written when the timer expires.
    public let then: Int64
    /// The duration in milliseconds, which is never 0. Thirty days fit in 32 bits.
    @usableFromInline package let milliseconds: UInt32

    /// The allowed durations: one second to thirty days. A shorter timer could end before a lost datagram is resent.
    public static let durations: ClosedRange<Duration> = .seconds(1)...(.seconds(30 * 86_400))

    /// Makes a timer, rounded up to whole milliseconds; nil unless the duration is within ``durations``.
    public init?(duration: Duration, then: Int64) {
      guard Timer.durations.contains(duration) else { return nil }
      self.init(milliseconds: duration.millisecondsRoundedUp, then: then)
    }

    package init(milliseconds: UInt32, then: Int64) {
      self.milliseconds = milliseconds
      self.then = then
    }

    /// How long the value holds, counted from the write.
    public var duration: Duration { .milliseconds(milliseconds) }

    /// Orders by duration, then by the value that follows.
    public static func < (left: Timer, right: Timer) -> Bool {
      (left.milliseconds, left.then) < (right.milliseconds, right.then)
    }
  }

  /// The stamp that replaces this one when its time is up; nil without a timer. All nodes make the same one.
  package var end: Stamp? { timer.map { Stamp(generation: generation &+ 1, value: $0.then) } }

  /// The highest generation that this write uses. A timed write uses two: its own, and the next one for ``end``.
  @inlinable package var lastGeneration: UInt64 { timer == nil ? generation : generation &+ 1 }
}

extension Stamp.Timer: Codable {
  private enum CodingKeys: String, CodingKey {
    case then
    case milliseconds = "for_ms"
    case thenText = "then_text"
    /// The key `for_ms` as it arrives from a decoder that uses `convertFromSnakeCase`.
    case forMs
  }

  /// Decodes the fields `for_ms` and `then`.
  public init(from decoder: any Swift.Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    let key: CodingKeys = fields.contains(.forMs) ? .forMs : .milliseconds
    let duration = Duration.milliseconds(try fields.decode(UInt32.self, forKey: key))
    guard let timer = Stamp.Timer(duration: duration, then: try fields.decode(Int64.self, forKey: .then)) else {
      throw DecodingError.dataCorruptedError(
        forKey: .milliseconds, in: fields, debugDescription: "A timer runs for 1 s to 30 days.")
    }
    self = timer
  }

  /// Encodes the timer as `{"for_ms":1800000,"then":0,"then_text":"0"}`. `then_text` is for JSON parsers that round
  /// integers above 2^53, as JavaScript's does.
  public func encode(to encoder: any Swift.Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(milliseconds, forKey: .milliseconds)
    try fields.encode(then, forKey: .then)
    try fields.encode(String(then), forKey: .thenText)
  }
}
