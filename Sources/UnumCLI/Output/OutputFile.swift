// Files that the user names for results.

import SystemPackage
import Unum

/// A file that is opened before it is needed, and keeps its old content until it is written.
struct OutputFile: ~Copyable {
  private let descriptor: FileDescriptor
  private let path: String
  private let option: String

  init(_ path: String, option: String) throws(OutputFailure) {
    self.path = path
    self.option = option
    do {
      try Directory.createParents(of: FilePath(path))
      descriptor = try .open(
        FilePath(path), .writeOnly, options: [.create, .closeOnExec], permissions: FilePermissions(rawValue: 0o666))
    } catch {
      throw OutputFailure(output: "\(option) \(path)", reason: FilePath(path).explanation(of: error))
    }
  }

  deinit { try? descriptor.close() }

  /// Replaces the content of the file.
  func write(_ text: String) throws(OutputFailure) {
    // This fails for a pipe or a terminal, which have no length to cut.
    try? descriptor.resize(to: 0)
    do throws(Errno) {
      try descriptor.put(text)
    } catch {
      throw OutputFailure(output: "\(option) \(path)", reason: error.description)
    }
  }
}

/// An output that cannot be written, and the reason.
struct OutputFailure: Error, CustomStringConvertible {
  /// The file with the option that named it, or "standard output".
  var output: String
  var reason: String

  var description: String { "\(output): cannot be written: \(reason)" }
}
