// Durations in the units that the protocol, JSON and people use.

extension Duration {
  /// The units that people read and write, the largest first.
  static let units: [(name: String, milliseconds: UInt32)] = [
    ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1),
  ]

  /// The whole microseconds in this duration, rounded towards zero.
  @inlinable package var microseconds: Int64 {
    // Nearly all durations are below nine seconds and fit. This saves two 128-bit divisions, a tenth of all work.
    if let few = Int64(exactly: attoseconds) { return few / 1_000_000_000_000 }
    let (seconds, attoseconds) = components
    return seconds &* 1_000_000 &+ attoseconds / 1_000_000_000_000
  }

  /// This duration in seconds, for people and for metrics.
  package var inSeconds: Double { Double(microseconds) / 1_000_000 }

  /// The whole milliseconds in this duration, rounded up so that no timer ends early; from 0 to 49 days.
  package var wholeMilliseconds: UInt32 {
    let millisecond: Int128 = 1_000_000_000_000_000
    return UInt32(clamping: attoseconds / millisecond + (attoseconds % millisecond > 0 ? 1 : 0))
  }

  /// This duration in milliseconds, as JSON has it.
  package var milliseconds: Double { Double(microseconds) / 1000 }

  /// Reads milliseconds from JSON; zero for a number that no node writes.
  init(jsonMilliseconds: Double) { self = .microseconds(Int64(exactly: (jsonMilliseconds * 1000).rounded()) ?? 0) }

  /// A timer's duration as people give it: in the largest unit that divides it, as in `30m` or `1500ms`.
  package var inLargestUnit: String {
    let unit = Self.units.first { wholeMilliseconds.isMultiple(of: $0.milliseconds) } ?? ("ms", 1)
    return "\(wholeMilliseconds / unit.milliseconds)\(unit.name)"
  }

  /// What is left of a timer, rounded up to seconds, as in `1h 29m 5s`.
  package var asTimeLeft: String {
    let seconds = (Int(wholeMilliseconds) + 999) / 1000
    let parts = [(seconds / 86_400, "d"), (seconds / 3600 % 24, "h"), (seconds / 60 % 60, "m"), (seconds % 60, "s")]
    return parts.drop { $0.0 == 0 && $0.1 != "s" }.map { "\($0.0)\($0.1)" }.joined(separator: " ")
  }

  /// The duration for people to read, to a tenth of a second.
  package var inWords: String {
    let tenths = (microseconds + 50_000) / 100_000
    return tenths % 10 == 0 ? "\(tenths / 10) s" : "\(tenths / 10).\(tenths % 10) s"
  }
}
