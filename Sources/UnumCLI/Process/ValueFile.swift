// The file of `unum watch --file`. A new file is renamed over the old one, so a reader finds a whole value at any time.
//
// Rejected: Foundation's atomic write, which waits for the disk each time. After a power cut, the next watch writes the
// file again.

import SystemPackage

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

/// A file with the value on one line.
struct ValueFile {
  private let path: FilePath
  /// Beside the file, because a rename cannot leave its file system.
  private let draft: FilePath

  init(_ text: String) throws(ConfigurationError) {
    path = FilePath(text)
    // A rename would replace a link or a device, such as /dev/stdout, and not write to it.
    let type = (try? path.stat(followTargetSymlink: false))?.type ?? .regular
    guard let name = path.lastComponent, !text.hasSuffix("/"), type == .regular else {
      throw ConfigurationError(
        given: "--file \(text)", problem: "is not a regular file", remedy: "name one that may be replaced")
    }
    draft = path.removingLastComponent().appending(".\(name).\(CurrentProcess.identifier)")
  }

  func write(_ value: Int64) throws(OutputFailure) {
    // Never write through a link that somebody has put there.
    _ = unsafe unlink(draft.string)
    do {
      let file = try FileDescriptor.open(
        draft, .writeOnly, options: [.create, .exclusiveCreate, .closeOnExec],
        permissions: FilePermissions(rawValue: 0o666))
      try file.closeAfter { try file.put("\(value)\n") }
      guard unsafe rename(draft.string, path.string) == 0 else { throw Errno(rawValue: errno) }
    } catch {
      _ = unsafe unlink(draft.string)
      throw OutputFailure(output: "--file \(path)", error: error as? Errno ?? .ioError)
    }
  }
}
