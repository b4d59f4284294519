package import Dispatch
package import NIOCore

extension EventLoopGroup {
  /// Blocks the group's only loop, as if its process hung, until the returned semaphore gets a signal.
  package func block() async -> DispatchSemaphore {
    let release = DispatchSemaphore(value: 0)
    await withCheckedContinuation { continuation in
      next().execute {
        continuation.resume()
        release.wait()
      }
    }
    return release
  }
}
