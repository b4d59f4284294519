// A duration as people write it. All HTTP parameters and all options share this parser.

extension Duration {
  /// Parses `500ms`, `1.5h`, `1h30m`, or seconds without a unit; nil for anything else, or outside the range.
  /// Each part is rounded up to whole milliseconds, so that no timer ends early.
  package init?(text: String, in range: ClosedRange<Duration>) {
    var rest = Substring(text)
    let hasUnit = text.contains(where: \.isLetter)
    if !hasUnit { rest += "s" }
    var sum = Duration.zero
    while !rest.isEmpty, sum <= range.upperBound {
      let number = rest.prefix { !$0.isLetter }
      let unitName = rest[number.endIndex...].prefix(while: \.isLetter)
      guard let unit = Self.units.first(where: { $0.name == unitName }),
        let milliseconds = Self.product(of: number, and: unit.milliseconds)
      else { return nil }
      sum += .milliseconds(milliseconds)
      rest = rest[unitName.endIndex...]
    }
    guard range.contains(sum) else { return nil }
    self = sum
  }

  /// Multiplies a decimal number such as `1.1`, and rounds up; nil if the number is malformed or too large. It uses
  /// integer arithmetic, because the rounding error of a `Double` could add a millisecond.
  private static func product(of number: Substring, and factor: UInt32) -> Int64? {
    let parts = number.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    guard !parts.contains(""), let digits = Int(countText: parts.joined()) else { return nil }
    var product = Int128(digits) * Int128(factor)
    // `digits` leaves out the decimal point, so divide by ten for each decimal place, rounding up.
    let decimalPlaces = parts.dropFirst().joined().count
    for _ in 0..<decimalPlaces { product = (product + 9) / 10 }
    return Int64(exactly: product)
  }
}

extension ClosedRange<Duration> {
  /// The range as errors describe it, as in `a time from 1s to 30d`.
  package var formatted: String {
    let minimum = lowerBound == .zero ? "0" : lowerBound.inLargestUnit
    return "a time from \(minimum) to \(upperBound.inLargestUnit)"
  }
}
