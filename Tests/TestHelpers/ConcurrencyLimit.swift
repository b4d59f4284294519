import NIOConcurrencyHelpers

/// A counting semaphore for tasks: only so many run at once, and the others wait in order without blocking a thread.
final class ConcurrencyLimit: Sendable {
  private struct State {
    var freeSlots: Int
    var waiters: [CheckedContinuation<Void, Never>] = []
  }

  private let state: NIOLockedValueBox<State>

  init(_ slots: Int) { state = NIOLockedValueBox(State(freeSlots: slots)) }

  /// Waits for a free slot, and holds it while `body` runs.
  func withSlot(_ body: () async throws -> Void) async rethrows {
    await acquire()
    defer { release() }
    try await body()
  }

  private func acquire() async {
    await withCheckedContinuation { continuation in
      state.withLockedValue { state in
        guard state.freeSlots > 0 else { return state.waiters.append(continuation) }
        state.freeSlots -= 1
        continuation.resume()
      }
    }
  }

  private func release() {
    state.withLockedValue { state in
      if state.waiters.isEmpty {
        state.freeSlots += 1
      } else {
        state.waiters.removeFirst().resume()
      }
    }
  }
}
