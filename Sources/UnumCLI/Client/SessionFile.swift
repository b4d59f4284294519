// The greatest stamp that a user's commands have seen, in a file that they share.
//
// Commands may run at the same time, such as `unum watch` beside `unum set`. So each compares and writes under a lock.
// Rejected: renaming a new file into place (the slower command would bring back an older stamp).

import SystemPackage
import Unum
import UnumCore

/// A file that holds a stamp, such as `7.5`. An empty one has seen nothing yet.
struct SessionFile {
  let path: String

  /// Keeps the greater of this stamp and the file's, and returns it. Creates the file if there is none.
  /// - Throws: `OutputFailure` if the file cannot be written, and `ConfigurationError` if it holds something else.
  @discardableResult
  func merge(_ stamp: Stamp?) throws -> Stamp? {
    do {
      let file = try StoredFile(sharing: path)
      defer { file.shut() }
      guard try file.kind().isRegular else { throw notAStamp }
      let bytes = try file.content(limit: SessionFile.longest)
      let held = try parse(bytes)
      guard let stamp, held.map({ $0 < stamp }) ?? true else { return held }
      let line = Array("\(stamp.text)\n".utf8)
      // Empty lines cover the rest of a longer stamp, in case this process ends before it truncates the file.
      try file.write(line + bytes.dropFirst(line.count).map { _ in UInt8(ascii: "\n") }, at: 0)
      try file.truncate(to: line.count)
      return stamp
    } catch let error as Errno {
      throw OutputFailure(output: "session file \(path)", error: error)
    }
  }

  /// Reads the stamp. A file that holds anything more is not ours.
  private func parse(_ bytes: [UInt8]) throws(ConfigurationError) -> Stamp? {
    let lines = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline)
    guard lines.count <= 1, bytes.count < SessionFile.longest else { throw notAStamp }
    guard let line = lines.first else { return nil }
    guard let stamp = Stamp(text: String(line)) else { throw notAStamp }
    return stamp
  }

  private var notAStamp: ConfigurationError {
    ConfigurationError(
      given: "session file \(path)", problem: "is not a file with just a stamp, such as 7.5",
      remedy: "name another file")
  }

  /// In bytes: two numbers of 20 characters fit.
  private static let longest = 64
}
