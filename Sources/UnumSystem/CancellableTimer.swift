// A sleep for waits that usually end early.
//
// A cancelled `Task.sleep` returns at once, but its timer stays queued until it is due, and keeps the task's memory:
// some 700 bytes. A NIO timer is no better, because its loop searches all of its timers to cancel one.

import Dispatch

package enum CancellableTimer {
  /// Sleeps as `Task.sleep` does, but leaves nothing behind when the task is cancelled. Time in which the machine is
  /// suspended does not count.
  package static func sleep(for time: Duration) async throws(CancellationError) {
    if Task.isCancelled { throw CancellationError() }
    let (expiry, continuation) = AsyncStream.makeStream(of: Void.self)
    let timer = DispatchSource.makeTimerSource(queue: .global())
    timer.setEventHandler { continuation.finish() }
    timer.schedule(deadline: .now() + time / .seconds(1))
    timer.activate()
    defer { timer.cancel() }
    // The stream has no elements. It ends when the timer fires or the task is cancelled.
    for await _ in expiry {}
    if Task.isCancelled { throw CancellationError() }
  }
}
