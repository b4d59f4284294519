// The thread on which `unum watch` acts.
//
// A change is a dozen small steps. Swift's own pool wakes another thread for each, which costs more than the steps do.

import NIOCore

/// Runs tasks on the event loop that receives the values.
final class LoopExecutor: TaskExecutor {
  private let loop: any EventLoop

  init(_ loop: any EventLoop) { self.loop = loop }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    loop.execute { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }

  /// Returns after this time, or when the task is cancelled. Unlike `Task.sleep`, it then leaves no timer behind.
  func sleep(for time: Duration) async {
    let timer = loop.scheduleTask(in: TimeAmount(time)) {}
    await withTaskCancellationHandler {
      try? await timer.futureResult.get()
    } onCancel: {
      timer.cancel()
    }
  }
}
