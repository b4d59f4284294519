import Logging
import NIOConcurrencyHelpers
import UnumClient

/// Updates the session file of a watch that must go on if the file cannot be written.
final class SessionKeeper: Sendable {
  private let file: SessionFile
  /// Why the file is behind, and whether it has missed a reset; nil while it is up to date.
  private let failure = NIOLockedValueBox<(text: String, isReset: Bool)?>(nil)

  init(_ file: SessionFile) { self.file = file }

  var isBehind: Bool { failure.withLockedValue { $0 != nil } }

  /// Updates the file. If it cannot be written, says so once for each cause.
  func keep(_ session: ClusterSession?, isReset: Bool = false) throws {
    try failure.withLockedValue { last in
      let isReset = isReset || last?.isReset == true
      do {
        try file.merge(session, isReset: isReset)
        if last != nil { Terminal.printError("session file \(file.path): can be written again", level: .notice) }
        last = nil
      } catch let failure as OutputError {
        if failure.description != last?.text { Terminal.printError("\(failure); trying again") }
        last = (failure.description, isReset)
      }
    }
  }
}
