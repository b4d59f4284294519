// The errors in the data directory that may end by themselves. They raise the alarm `disk_degraded`.

import NIOConcurrencyHelpers
import SystemPackage
import UnumSystem

/// The current error of each file. Any thread may use it.
final class TransientErrors: Sendable {
  private struct State {
    /// The errors that have not ended, by path. Each cause begins with that path.
    var current: [String: FileProblem] = [:]
    var latest: FileProblem?
  }

  private let state = NIOLockedValueBox(State())

  /// This file's error, if it has one.
  subscript(path: String) -> FileProblem? { state.withLockedValue { $0.current[path] } }

  /// One current error. Taking the first in alphabetical order keeps the choice stable.
  var first: FileProblem? {
    state.withLockedValue { state in state.current.values.min { $0.cause < $1.cause } }
  }

  /// The last error since the previous call, even if that error has ended.
  func takeLatest() -> FileProblem? { state.withLockedValue { $0.latest.take() } }

  func record(_ error: any Error, at path: String) {
    var problem = FilePath(path).explanation(of: error)
    problem.cause = "\(path): \(problem.cause)"
    state.withLockedValue { state in
      state.current[path] = problem
      state.latest = problem
    }
  }

  func clear(at path: String) { state.withLockedValue { $0.current[path] = nil } }

  /// Runs `body`, and records or clears the file's error. Returns whether `body` succeeded.
  @discardableResult
  func track(_ path: String, _ body: () throws -> Void) -> Bool {
    do {
      try body()
      clear(at: path)
      return true
    } catch {
      record(error, at: path)
      return false
    }
  }
}
