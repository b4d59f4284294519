extension String {
  /// Pads the text to the width of a fixed column, with at least one space.
  func padded(to width: Int) -> String { self + String(repeating: " ", count: Swift.max(width - count, 1)) }
}
