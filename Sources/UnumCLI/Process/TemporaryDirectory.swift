// A private directory in `TMPDIR` or `/tmp` that lasts as long as one command, for the disks of `unum local`.

import FoundationEssentials
import SystemPackage
import Unum
import UnumSystem

struct TemporaryDirectory: Sendable {
  let path: FilePath

  init() throws(OutputError) {
    let parent = CurrentProcess.nonEmptyVariable("TMPDIR") ?? "/tmp"
    path = FilePath(parent).appending("unum-\(UUID().uuidString.lowercased())")
    do {
      _ = try Directory.create(path.string)
    } catch {
      throw OutputError(
        output: "temporary directory \(parent) (TMPDIR)", reason: path.explanation(of: error).description)
    }
  }

  /// Removes the directory and its content, or prints an error.
  func remove() {
    do {
      try FileManager.default.removeItem(atPath: path.string)
    } catch {
      Terminal.printError("cannot remove \(path); remove it yourself")
    }
  }
}
