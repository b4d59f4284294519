// The errors in the data directory that may end by themselves. They raise the alarm `disk_degraded`.

import NIOConcurrencyHelpers
import SystemPackage
import UnumSystem

/// The current error of each file. Any thread may use it.
final class TransientErrors: Sendable {
  private struct State {
    /// The descriptions of the errors that have not ended, by path.
    var current: [String: String] = [:]
    var latest: String?
  }

  private let state = NIOLockedValueBox(State())

  /// The description of this file's error, if it has one.
  subscript(path: String) -> String? { state.withLockedValue { $0.current[path] } }

  /// The description of one current error. Taking the first in alphabetical order keeps the choice stable.
  var first: String? { state.withLockedValue { $0.current.values.min() } }

  /// The description of the last error since the previous call, even if that error has ended.
  func takeLatest() -> String? { state.withLockedValue { $0.latest.take() } }

  func record(_ error: any Error, at path: String) {
    let description = "\(path): \(FilePath(path).explanation(of: error))"
    state.withLockedValue { state in
      state.current[path] = description
      state.latest = description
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
