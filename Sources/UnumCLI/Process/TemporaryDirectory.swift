// A private directory in `TMPDIR` or `/tmp` that lasts as long as one command, for the disks of `unum local`.

import FoundationEssentials
import Glibc
import SystemPackage
import Unum
import UnumSystem

struct TemporaryDirectory: Sendable {
  let path: FilePath

  init() throws(OutputError) {
    let parent = CurrentProcess.nonEmptyVariable("TMPDIR") ?? "/tmp"
    // `mkdtemp` replaces these six letters.
    let template = "unum-" + String(repeating: "X", count: 6)
    var name = Array(FilePath(parent).appending(template).string.utf8CString)
    guard unsafe mkdtemp(&name) != nil else {
      let error = Errno(rawValue: errno)
      throw OutputError(
        output: "temporary directory \(parent) (TMPDIR)",
        reason: FilePath(parent).appending(template).explanation(of: error).description)
    }
    let bytesWithoutTerminator = name.dropLast().map { UInt8(truncatingIfNeeded: $0) }
    path = FilePath(String(decoding: bytesWithoutTerminator, as: UTF8.self))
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
