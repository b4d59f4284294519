// Parses and formats durations such as `400ms`. Digits are read as integers, so 0.7 s is exactly 700,000 µs.

enum DurationText {
  /// The units of times and their microseconds. Longer names come first, or the `s` of `ms` would match alone.
  private static let units: [(name: String, microseconds: Int64)] = [
    ("ms", 1000), ("us", 1), ("µs", 1), ("μs", 1), ("s", 1_000_000), ("m", 60_000_000), ("h", 3_600_000_000),
    ("d", 86_400_000_000),
  ]

  /// Parses `400ms`, `1.5s`, `300us`, `1m`, `1h30m` or a bare `0`. Nil if the text is invalid or above `longest`.
  static func time(_ text: String, atMost longest: Duration = .seconds(3600)) -> Duration? {
    if text == "0" { return .zero }
    guard text.utf8.count <= 64 else { return nil }
    // A digit after a unit begins another part.
    if let next = text.indices.dropFirst().first(where: { text[$0].isNumber && text[text.index(before: $0)].isLetter })
    {
      guard let first = time(String(text[..<next]), atMost: longest) else { return nil }
      return text[next...] == "0" ? nil : time(String(text[next...]), atMost: longest - first).map { first + $0 }
    }
    guard let unit = units.first(where: { text.hasSuffix($0.name) }) else { return nil }
    guard let millionths = millionths(text.dropLast(unit.name.count)) else { return nil }
    let (product, overflows) = millionths.multipliedReportingOverflow(by: unit.microseconds)
    guard !overflows, product % 1_000_000 == 0, .microseconds(product / 1_000_000) <= longest else { return nil }
    return .microseconds(product / 1_000_000)
  }

  /// Parses a non-negative decimal number of at most six places, and returns it times a million.
  private static func millionths(_ text: Substring) -> Int64? {
    let parts = text.split(separator: ".", omittingEmptySubsequences: false)
    guard (1...2).contains(parts.count), parts.allSatisfy({ !$0.isEmpty && $0.utf8.allSatisfy(isDigit) }) else {
      return nil
    }
    // Ten digits are enough for 30 days in milliseconds.
    guard parts[0].count <= 10, parts.count == 1 || parts[1].count <= 6, let whole = Int64(parts[0]) else { return nil }
    guard parts.count == 2, let fraction = Int64(parts[1]) else { return whole * 1_000_000 }
    return whole * 1_000_000 + (0..<(6 - parts[1].count)).reduce(fraction) { sum, _ in sum * 10 }
  }

  private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }

  /// Formats a duration for a message, to a tenth of a second: `5 s` or `1.4 s`.
  static func seconds(_ duration: Duration) -> String {
    let tenths = Int64((duration / .milliseconds(100)).rounded())
    return tenths % 10 == 0 ? "\(tenths / 10) s" : "\(tenths / 10).\(tenths % 10) s"
  }
}
