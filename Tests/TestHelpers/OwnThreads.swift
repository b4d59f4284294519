// Threads of their own for tests that wait for sockets and processes, and for those that simulate clusters.
//
// Otherwise all tests share as many threads as the machine has cores, and those that compute keep a test of the server
// from its next step for minutes. Rejected: a low priority for the simulations, which starves them on a busy machine.

import Dispatch
import Foundation
import NIOConcurrencyHelpers
package import Testing

/// Runs the tests of a suite on threads that no others use.
package struct OwnThreads: TestTrait, SuiteTrait, TestScoping {
  fileprivate let threads: Threads

  package var isRecursive: Bool { true }

  package func provideScope(
    for test: Test, testCase: Test.Case?, performing function: @concurrent @Sendable () async throws -> Void
  ) async throws {
    try await withTaskExecutorPreference(threads) { try await function() }
  }
}

extension Trait where Self == OwnThreads {
  /// For tests with sockets and processes, which mostly wait.
  package static var ownThreads: Self { OwnThreads(threads: .sockets) }
  /// For tests that compute for seconds.
  package static var simulationThreads: Self { OwnThreads(threads: .simulations) }
}

/// Some threads that take jobs from one queue.
private final class Threads: TaskExecutor {
  /// More than there are cores, because some of these tests compute for a second.
  static let sockets = Threads(4)
  static let simulations = Threads(ProcessInfo.processInfo.activeProcessorCount)

  /// ThreadSanitizer does not see all of the standard library's `Mutex`.
  private let jobs = NIOLockedValueBox<[UnownedJob]>([])
  private let count = DispatchSemaphore(value: 0)

  init(_ number: Int) {
    for _ in 0..<number {
      Thread.detachNewThread { [self] in
        while true { runNext() }
      }
    }
  }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    jobs.withLockedValue { $0.append(job) }
    count.signal()
  }

  private func runNext() {
    count.wait()
    let job = jobs.withLockedValue { $0.removeFirst() }
    unsafe job.runSynchronously(on: asUnownedTaskExecutor())
  }
}
