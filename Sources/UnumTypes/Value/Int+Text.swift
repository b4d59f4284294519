// A count as people write it. All HTTP parameters and all options share this parser.

extension Int {
  /// Parses decimal digits without a sign; nil for anything else, or outside the range.
  package init?(countText text: String, in range: ClosedRange<Int> = 0...Int.max) {
    guard text.first?.isNumber == true, let count = Int(text), range.contains(count) else { return nil }
    self = count
  }
}
