import NIOConcurrencyHelpers

/// Lets a departing client cancel one request. Every method may be called on any thread.
package final class RequestCancellation: Sendable {
  private enum State {
    case open(onCancel: (@Sendable () -> Void)?)
    case cancelled
  }

  private let state = NIOLockedValueBox(State.open(onCancel: nil))

  package init() {}

  package var isCancelled: Bool {
    state.withLockedValue { state in
      if case .cancelled = state { true } else { false }
    }
  }

  /// Cancels the request, because the client has gone or will wait no longer.
  package func cancel() {
    let action = state.withLockedValue { state -> (@Sendable () -> Void)? in
      guard case .open(let action) = state else { return nil }
      state = .cancelled
      return action
    }
    action?()
  }

  /// Calls `action` once the request is cancelled, which may be now. It replaces any earlier action.
  package func whenCancelled(_ action: @escaping @Sendable () -> Void) {
    let isCancelled = state.withLockedValue { state in
      guard case .open = state else { return true }
      state = .open(onCancel: action)
      return false
    }
    if isCancelled { action() }
  }
}
