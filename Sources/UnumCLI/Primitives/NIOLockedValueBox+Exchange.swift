import NIOConcurrencyHelpers

extension NIOLockedValueBox {
  /// Stores a value, and returns the one before.
  func exchange(_ new: Value) -> Value {
    withLockedValue { value in
      defer { value = new }
      return value
    }
  }
}
