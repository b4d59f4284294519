// Syncs the file of `unum watch --file` in the background. Without a sync, a power cut may leave the file empty even
// long after a change. But a sync can take seconds on a busy disk, so nothing waits for it.
//
// A failed sync is only a warning, because readers have the value. It is not repeated before the next write: the
// kernel may have given up on the data, and would then report a false success.

import Logging
import NIOConcurrencyHelpers
import NIOPosix
import SystemPackage
import UnumSystem

final class FileSyncer: Sendable {
  /// The thread is never shut down, because that would wait for a sync.
  private static let thread = {
    let pool = NIOThreadPool(numberOfThreads: 1)
    pool.start()
    return pool
  }()

  private let path: FilePath
  /// Whether a sync has yet to begin. It will cover all writes until then, so the queue never needs a second one.
  private let isQueued = NIOLockedValueBox(false)
  /// Why the last sync has failed; nil if it has succeeded.
  private let lastProblem = NIOLockedValueBox<String?>(nil)

  init(_ path: FilePath) {
    self.path = path
  }

  /// Queues a sync of the file and its directory, and returns at once.
  func fileWritten() {
    let wasQueued = isQueued.exchange(true)
    guard !wasQueued else { return }
    Self.thread.submit { [self] _ in
      isQueued.withLockedValue { $0 = false }
      syncAndReport()
    }
  }

  private func syncAndReport() {
    do {
      let file = try FileDescriptor.reading(path.string)
      try file.closeAfter { try file.sync() }
      try syncDirectory()
      lastProblem.withLockedValue { $0 = nil }
    } catch Errno.noSuchFileOrDirectory, Errno.notDirectory {
      // Somebody has removed the file. Its repair will queue another sync.
    } catch {
      warn(of: path.explanation(of: error))
    }
  }

  private func syncDirectory() throws {
    do {
      try Directory.sync(path.removingLastComponent().appending(".").string)
    } catch Errno.permissionDenied, Errno.invalidArgument {
      // We may not read the directory, or its file system does not sync directories. The content is synced, so at worst
      // a power cut undoes the rename.
    }
  }

  /// Prints a warning, unless the sync before has failed for the same cause.
  private func warn(of problem: FileProblem) {
    let previousCause = lastProblem.exchange(problem.cause)
    guard problem.cause != previousCause else { return }
    let remedy = problem.remedy ?? "check its disk"
    Terminal.printError(
      "--file \(path): cannot be synced, so a power cut may empty it: \(problem.cause); \(remedy)", level: .warning)
  }
}
