// How a departing client withdraws its request.

import NIOConcurrencyHelpers

/// Withdraws one request. Every method may be called on any thread.
package final class Withdrawal: Sendable {
  private enum State {
    case open((@Sendable () -> Void)?)
    case withdrawn
  }

  private let state = NIOLockedValueBox(State.open(nil))

  package init() {}

  /// The client no longer wants an answer, or wants it now.
  package func withdraw() {
    let action = state.withLockedValue { state -> (@Sendable () -> Void)? in
      guard case .open(let action) = state else { return nil }
      state = .withdrawn
      return action
    }
    action?()
  }

  /// Calls this once the request is withdrawn, which may be now.
  package func whenWithdrawn(_ action: @escaping @Sendable () -> Void) {
    let isWithdrawn = state.withLockedValue { state in
      guard case .open = state else { return true }
      state = .open(action)
      return false
    }
    if isWithdrawn { action() }
  }
}
