// Runs a job that may block for ever, such as a read from a network file system whose server is gone.
//
// Nothing can interrupt such a job, so the caller only stops waiting for it. Until the job ends, the worker refuses to
// start another. So a worker never holds more than one thread. Give each kind of job its own worker, so that a hung job
// holds up no other kind.

import Dispatch
import NIOConcurrencyHelpers

package struct BlockingWorker: Sendable {
  package typealias Job = @Sendable () -> Void

  /// After this time a job counts as hung. With less, a disk or file server that is only busy would raise alarms.
  package static let hangTimeout: Duration = .seconds(10)

  private let submit: @Sendable (@escaping Job) -> Void
  /// When the unfinished job was submitted; nil while the worker is idle.
  private let busySince = NIOLockedValueBox<SuspendingClock.Instant?>(nil)

  /// Makes a worker with its own thread.
  package init() {
    // A private queue gets its own thread. On the global queue, a hung job would take one away from Swift's tasks.
    let queue = DispatchQueue(label: "unum.blocking")
    self.init { job in queue.async(execute: job) }
  }

  /// Makes a worker that shares a thread with other work. `submit` queues a job on that thread. If it drops the
  /// job, the worker stays busy for good.
  package init(submit: @escaping @Sendable (@escaping Job) -> Void) {
    self.submit = submit
  }

  /// Whether the current job has taken `hangTimeout` or longer.
  package var isHung: Bool {
    guard let start = busySince.withLockedValue({ $0 }) else { return false }
    return start.duration(to: .now) >= Self.hangTimeout
  }

  /// Starts the job unless the previous one is still running, and returns whether it did.
  /// - Parameter completion: gets the job's result on the job's thread, once the worker is idle again.
  @discardableResult
  package func startIfIdle<Value: Sendable>(
    _ job: @escaping @Sendable () -> Value, completion: @escaping @Sendable (Value) -> Void = { _ in }
  ) -> Bool {
    let wasIdle = busySince.withLockedValue { start in
      guard start == nil else { return false }
      start = .now
      return true
    }
    guard wasIdle else { return false }
    submit {
      let result = job()
      busySince.withLockedValue { $0 = nil }
      completion(result)
    }
    return true
  }

  /// Returns the job's result; nil if the time is over, the task is cancelled, or the previous job is still running.
  package func run<Value: Sendable>(within timeout: Duration, _ job: @escaping @Sendable () -> Value) async -> Value? {
    let (results, continuation) = AsyncStream.makeStream(of: Value.self)
    let hasStarted = startIfIdle(job, completion: { continuation.yield($0) })
    guard hasStarted else { return nil }
    return await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask {
        try? await CancellableTimer.sleep(for: timeout)
        continuation.finish()
      }
      defer { tasks.cancelAll() }
      var iterator = results.makeAsyncIterator()
      return await iterator.next()
    }
  }
}
