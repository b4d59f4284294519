// The greatest stamp that a user's commands have seen, in a file that they share.
//
// Commands may run at the same time, such as `unum watch` beside `unum set`. So each compares and writes under a lock. Rejected:
// renaming a new file into place (the slower command would bring back an older stamp).

import Agent
import Gossip
import Platform

/// A file whose first line is a stamp, such as `7.5`. An empty one has seen nothing yet.
struct SessionFile {
  let path: String

  /// Keeps the greater of this stamp and the file's, and returns it. Creates the file if there is none.
  /// - Throws: `OutputFailure` if the file cannot be written, and `ConfigurationError` if it holds something else.
  @discardableResult
  func merge(_ stamp: Stamp?) throws -> Stamp? {
    do {
      let file = try StoredFile(sharing: path)
      defer { file.shut() }
      let bytes = try file.content(limit: SessionFile.longest)
      let held = bytes.isEmpty ? nil : try parse(bytes)
      guard let stamp, held.map({ $0 < stamp }) ?? true else { return held }
      let line = Array("\(stamp.text)\n".utf8)
      try file.write(line, at: 0)
      try file.truncate(to: line.count)
      return stamp
    } catch let error as SystemError {
      throw OutputFailure(option: "session file", path: path, error: error)
    }
  }

  private func parse(_ bytes: [UInt8]) throws(ConfigurationError) -> Stamp {
    if let stamp = Stamp(text: String(String(decoding: bytes, as: UTF8.self).prefix { !$0.isNewline })) { return stamp }
    throw ConfigurationError(
      given: "session file \(path)", problem: "has no stamp such as 7.5", remedy: "name another file, or remove it")
  }

  /// In bytes: two numbers of 20 characters fit.
  private static let longest = 64
}
