// Quantities as people type and read them: `400ms`, `5%`, `1ms..20ms`.

import UnumCore

/// Reads and writes quantities. Readers return nil for invalid text.
enum Quantity {
  /// `400ms`, `1.5s`, `300us`; and `0`. Any other time needs its unit, because a wrong guess gives plausible figures.
  static func time(_ text: String) -> Duration? {
    if text == "0" { return .zero }
    let digits = text.prefix { !$0.isLetter }
    let exponent = ["us": 0, "µs": 0, "μs": 0, "ms": 3, "s": 6][text.dropFirst(digits.count)]
    return exponent.flatMap { number(digits, exponent: $0) }.flatMap(Int64.init(exactly:)).map { .microseconds($0) }
  }

  /// `1ms..20ms`, or one time for both ends.
  static func times(from text: String) -> ClosedRange<Duration>? {
    guard let dots = text.firstRange(of: "..") else { return time(text).map { $0...$0 } }
    guard let low = time(String(text[..<dots.lowerBound])), let high = time(String(text[dots.upperBound...])),
      low <= high
    else { return nil }
    return low...high
  }

  /// `5%`, `0.5%` or `0.05`.
  static func share(_ text: String) -> Double? {
    text.hasSuffix("%") ? number(text.dropLast(), exponent: -2) : number(text[...], exponent: 0)
  }

  /// A decimal number without a sign, times a power of ten. Multiplying afterwards would round twice.
  private static func number(_ digits: Substring, exponent: Int) -> Double? {
    digits.allSatisfy { $0.isNumber || $0 == "." } ? Double("\(digits)e\(exponent)") : nil
  }

  /// `400ms`, `1.4s`, `300us`: as `time` reads it.
  static func text(_ duration: Duration) -> String {
    let microseconds = duration.microseconds
    if microseconds == 0 { return "0" }
    if microseconds < 1000 { return "\(microseconds)us" }
    if microseconds < 1_000_000 { return decimal(Double(microseconds) / 1000, places: 3, isTrimmed: true) + "ms" }
    return decimal(Double(microseconds) / 1_000_000, places: 6, isTrimmed: true) + "s"
  }

  /// `5%`.
  static func percent(_ share: Double) -> String { decimal(share * 100, places: 4, isTrimmed: true) + "%" }

  /// A number rounded to this many decimal places; without trailing zeros, if asked.
  static func decimal(_ value: Double, places: Int, isTrimmed: Bool = false) -> String {
    var scale = 1.0
    for _ in 0..<places { scale *= 10 }
    let scaled = Int64((abs(value) * scale).rounded())
    let digits = String(scaled % Int64(scale))
    var text = String(scaled / Int64(scale))
    if places > 0 { text += "." + String(repeating: "0", count: places - digits.count) + digits }
    if isTrimmed && places > 0 {
      while text.hasSuffix("0") { text.removeLast() }
      if text.hasSuffix(".") { text.removeLast() }
    }
    return value < 0 && scaled > 0 ? "-" + text : text
  }

  /// A number with three significant digits, for people: `1234`, `12.3`, `1.23`, `0.123`.
  static func short(_ value: Double) -> String {
    switch abs(value) {
    case 99.95...: decimal(value, places: 0)
    case 9.995...: decimal(value, places: 1)
    case 0.9995...: decimal(value, places: 2)
    default: decimal(value, places: 3)
    }
  }
}
