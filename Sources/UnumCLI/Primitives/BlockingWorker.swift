// Runs work that may block for ever, such as a read from a network file system whose server is gone.
//
// Nothing can interrupt such work, so the caller only stops waiting for it. Until it ends, the worker refuses more
// work. So a worker never holds more than one thread.

import Dispatch
import NIOConcurrencyHelpers

struct BlockingWorker: Sendable {
  /// A private queue gets its own thread. On the global queue, hung work would take one away from Swift's tasks.
  private let queue = DispatchQueue(label: "unum.blocking")
  private let isBusy = NIOLockedValueBox(false)

  /// Returns the work's result; nil if the time is over, the task is cancelled, or earlier work is still running.
  func run<Value: Sendable>(within timeout: Duration, _ work: @escaping @Sendable () -> Value) async -> Value? {
    let wasBusy = isBusy.exchange(true)
    if wasBusy { return nil }
    let (results, continuation) = AsyncStream.makeStream(of: Value.self)
    queue.async {
      let result = work()
      isBusy.withLockedValue { $0 = false }
      continuation.yield(result)
    }
    return try? await Task.withTimeout(timeout) { () async throws -> Value in
      for await result in results { return result }
      throw CancellationError()
    }
  }
}
