import NIOConcurrencyHelpers

/// Collects values from any thread.
package final class Collected<Element: Sendable>: Sendable {
  private let elements = NIOLockedValueBox([Element]())

  package init() {}

  package var all: [Element] { elements.withLockedValue { $0 } }
  package func add(_ element: Element) { elements.withLockedValue { $0.append(element) } }
}
