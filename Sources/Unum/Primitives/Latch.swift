import NIOConcurrencyHelpers

/// A thread-safe one-shot latch. Waiting ignores cancellation, because a cancelled node must still stop properly.
package struct Latch: Sendable {
  private struct State {
    var isOpen = false
    var waiting: [CheckedContinuation<Void, Never>] = []
  }

  private let state = NIOLockedValueBox(State())

  package init() {}

  package var isOpen: Bool { state.withLockedValue { $0.isOpen } }

  /// Opens the latch, and returns whether this call was the first, for work that must be done only once.
  @discardableResult
  package func open() -> Bool {
    let previous = state.withLockedValue { exchange(&$0, with: State(isOpen: true)) }
    for continuation in previous.waiting { continuation.resume() }
    return !previous.isOpen
  }

  package func wait() async {
    await withCheckedContinuation { continuation in
      let isOpen = state.withLockedValue { state in
        if !state.isOpen { state.waiting.append(continuation) }
        return state.isOpen
      }
      if isOpen { continuation.resume() }
    }
  }
}
