// Runs the tasks of `unum watch` on the event loop that receives the values.
//
// A change takes a dozen small steps. Swift's own pool wakes another thread for each, which costs more than the step.

import NIOCore

final class EventLoopExecutor: TaskExecutor {
  private let loop: any EventLoop

  init(_ loop: any EventLoop) { self.loop = loop }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    loop.execute { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}
