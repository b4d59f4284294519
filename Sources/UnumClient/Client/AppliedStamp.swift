import NIOConcurrencyHelpers

/// The stamp that the reader of a named watch has applied, for a reader that does its work outside its loop.
package final class AppliedStamp: Sendable {
  private struct State {
    var stamp: Stamp?
    var onChange: @Sendable () -> Void = {}
  }

  private let state = NIOLockedValueBox(State())

  package init() {}

  var stamp: Stamp? { state.withLockedValue { $0.stamp } }

  /// Records the stamp. If it is another one, the watch sends a heartbeat.
  package func update(to stamp: Stamp?) {
    let previous = state.withLockedValue { state in
      defer { state.stamp = stamp }
      return state
    }
    if stamp != previous.stamp { previous.onChange() }
  }

  /// Replaces the observer, because a reader has one watch at a time.
  func observe(_ onChange: @escaping @Sendable () -> Void) { state.withLockedValue { $0.onChange = onChange } }
}
