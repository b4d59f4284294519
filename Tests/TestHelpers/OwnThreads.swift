// Separate threads for tests that wait for sockets and processes, and for tests that simulate clusters.
//
// By default, Swift Testing starts all tests at once, on as many threads as the machine has cores. Simulations would
// then delay each step of a server's test for minutes, and the tests with sockets would use up the open files.
// Rejected: a low priority for the simulations, which starves them on a busy machine.

import Dispatch
import Foundation
import NIOConcurrencyHelpers
package import Testing

/// Runs the tests of a suite on threads that no others use.
package struct OwnThreads: TestTrait, SuiteTrait, TestScoping {
  /// `swift test` may have only 2,048 open files, and a test with a few nodes and clients needs some dozens.
  fileprivate static let socketTestLimit = ConcurrencyLimit(16)
  /// Whether the test is in a scope of this trait already, because it has the trait from more than one place.
  @TaskLocal private static var isInScope = false

  fileprivate let threads: Threads
  fileprivate var limit = ConcurrencyLimit(.max)

  package var isRecursive: Bool { true }

  package func provideScope(
    for test: Test, testCase: Test.Case?, performing function: @concurrent @Sendable () async throws -> Void
  ) async throws {
    // Tests that hold one slot and wait for another slot could block each other for ever.
    guard !Self.isInScope else { return try await function() }
    try await withTaskExecutorPreference(threads) {
      try await limit.withSlot {
        try await Self.$isInScope.withValue(true) { try await function() }
      }
    }
  }
}

extension Trait where Self == OwnThreads {
  /// For tests with sockets and processes, which mostly wait. Only a bounded number of them run at once.
  package static var ownThreads: Self { OwnThreads(threads: .sockets, limit: OwnThreads.socketTestLimit) }
  /// For tests that compute for seconds.
  package static var simulationThreads: Self { OwnThreads(threads: .simulations) }
}

/// Some threads that take jobs from one queue.
private final class Threads: TaskExecutor {
  /// Four threads even on a machine with fewer cores, so that a test that computes does not hold up all the others.
  static let sockets = Threads(count: 4)
  static let simulations = Threads(count: ProcessInfo.processInfo.activeProcessorCount)

  /// This is NIO's lock, because ThreadSanitizer reports false races with the standard library's `Mutex`.
  private let jobs = NIOLockedValueBox<[UnownedJob]>([])
  private let jobCount = DispatchSemaphore(value: 0)

  init(count: Int) {
    for _ in 0..<count {
      Thread.detachNewThread { [self] in
        while true { runNext() }
      }
    }
  }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    jobs.withLockedValue { $0.append(job) }
    jobCount.signal()
  }

  private func runNext() {
    jobCount.wait()
    let job = jobs.withLockedValue { $0.removeFirst() }
    unsafe job.runSynchronously(on: asUnownedTaskExecutor())
  }
}
