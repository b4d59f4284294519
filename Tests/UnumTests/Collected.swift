import NIOConcurrencyHelpers

/// Collects values from any thread.
final class Collected<Element: Sendable>: Sendable {
  private let elements = NIOLockedValueBox([Element]())
  var all: [Element] { elements.withLockedValue { $0 } }
  func add(_ element: Element) { elements.withLockedValue { $0.append(element) } }
}
