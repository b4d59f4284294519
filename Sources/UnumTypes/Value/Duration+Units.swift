// Durations in the units that the protocol, JSON and people use.

extension Duration {
  /// The units that people read and write, the largest first.
  static let units: [(name: String, milliseconds: UInt32)] = [
    ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1),
  ]

  /// The whole microseconds in this duration, rounded towards zero.
  @inlinable package var microseconds: Int64 {
    let attosecondsPerMicrosecond: Int64 = 1_000_000_000_000
    // Nearly all durations are below nine seconds, so their attoseconds fit in 64 bits. This fast path saves two
    // 128-bit divisions, which would otherwise be a tenth of all CPU work.
    if let attoseconds = Int64(exactly: attoseconds) { return attoseconds / attosecondsPerMicrosecond }
    let (seconds, attoseconds) = components
    return seconds &* 1_000_000 &+ attoseconds / attosecondsPerMicrosecond
  }

  /// This duration times a factor, truncated to whole microseconds.
  @inlinable package func scaled(by factor: Double) -> Duration { .microseconds(Int64(Double(microseconds) * factor)) }

  /// This duration in seconds, for people and for metrics.
  package var inSeconds: Double { Double(microseconds) / 1_000_000 }

  /// The whole milliseconds in this duration, rounded up so that no timer ends early. The result is clamped to 32 bits,
  /// or about 49 days.
  package var millisecondsRoundedUp: UInt32 {
    let attosecondsPerMillisecond: Int128 = 1_000_000_000_000_000
    var milliseconds = attoseconds / attosecondsPerMillisecond
    if attoseconds % attosecondsPerMillisecond > 0 { milliseconds += 1 }
    return UInt32(clamping: milliseconds)
  }

  /// This duration in milliseconds, as JSON has it.
  package var milliseconds: Double { Double(microseconds) / 1000 }

  /// Reads milliseconds from JSON; zero if the number is out of range.
  init(jsonMilliseconds: Double) {
    let microseconds = (jsonMilliseconds * 1000).rounded()
    self = .microseconds(Int64(exactly: microseconds) ?? 0)
  }

  /// A timer's duration as people give it: in the largest unit that divides it, as in `30m` or `1500ms`.
  package var inLargestUnit: String {
    let unit = Self.units.first { millisecondsRoundedUp.isMultiple(of: $0.milliseconds) } ?? ("ms", 1)
    return "\(millisecondsRoundedUp / unit.milliseconds)\(unit.name)"
  }

  /// What is left of a timer, rounded up to seconds, as in `1h 29m 5s`.
  package var asTimeLeft: String {
    let totalSeconds = (Int(millisecondsRoundedUp) + 999) / 1000
    let days = totalSeconds / 86_400
    let hours = totalSeconds / 3600 % 24
    let minutes = totalSeconds / 60 % 60
    let seconds = totalSeconds % 60
    if days > 0 { return "\(days)d \(hours)h \(minutes)m \(seconds)s" }
    if hours > 0 { return "\(hours)h \(minutes)m \(seconds)s" }
    if minutes > 0 { return "\(minutes)m \(seconds)s" }
    return "\(seconds)s"
  }

  /// The duration for people to read, to a tenth of a second.
  package var formatted: String {
    let microsecondsPerTenth: Int64 = 100_000
    let roundedTenths = (microseconds + microsecondsPerTenth / 2) / microsecondsPerTenth
    let (seconds, tenths) = roundedTenths.quotientAndRemainder(dividingBy: 10)
    if tenths == 0 { return "\(seconds) s" }
    return "\(seconds).\(tenths) s"
  }
}
