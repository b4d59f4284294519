// Runs the tasks of `unum watch` on the event loop that receives the values.
//
// Handling a new value takes a dozen small jobs. Swift's own pool would wake another thread for each job, which costs
// more than the job itself.

import NIOCore

final class EventLoopExecutor: TaskExecutor {
  private let loop: any EventLoop

  init(_ loop: any EventLoop) { self.loop = loop }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    loop.execute { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}
