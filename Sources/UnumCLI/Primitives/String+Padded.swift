// Columns whose width is known in advance.

extension String {
  /// The text with spaces after it up to this width, and at least one.
  func padded(to width: Int) -> String { self + String(repeating: " ", count: Swift.max(width - count, 1)) }
}
