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
}
