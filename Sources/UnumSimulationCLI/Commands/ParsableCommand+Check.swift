import ArgumentParser

extension ParsableCommand {
  /// Refuses a number outside the range. It accepts nil, which means that the option was not given.
  func check<Number: BinaryInteger>(_ option: String, _ number: Number?, in range: ClosedRange<Number>) throws {
    guard let number, !range.contains(number) else { return }
    throw ValidationError("\(option) \(number): out of range; give \(range.lowerBound) to \(range.upperBound)")
  }
}
