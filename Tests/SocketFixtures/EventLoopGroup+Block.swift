package import Dispatch
package import NIOCore

extension EventLoopGroup {
  /// Blocks the group's only loop, as if its process hung, until the returned semaphore gets a signal.
  package func block() async -> DispatchSemaphore {
    let end = DispatchSemaphore(value: 0)
    await withCheckedContinuation { isBlocked in
      next().execute {
        isBlocked.resume()
        end.wait()
      }
    }
    return end
  }
}
