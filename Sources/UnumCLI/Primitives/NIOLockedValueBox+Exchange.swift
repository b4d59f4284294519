import NIOConcurrencyHelpers

extension NIOLockedValueBox {
  /// Stores a value, and returns the previous one.
  func exchange(_ new: Value) -> Value {
    withLockedValue { value in
      defer { value = new }
      return value
    }
  }
}
