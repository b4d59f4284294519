import ArgumentParser

extension ParsableCommand {
  /// Refuses a number outside the range. An option that was not given is nil.
  func check<Number: BinaryInteger>(_ option: String, _ number: Number?, in range: ClosedRange<Number>) throws {
    guard let number, !range.contains(number) else { return }
    throw ValidationError("\(option) \(number): out of range; give \(range.lowerBound) to \(range.upperBound)")
  }
}
