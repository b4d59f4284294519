// Files, pipes and terminals by their descriptors, for what the program writes to people.
//
// These are plain `write`s of the whole text. `print` to a pipe is buffered until the process ends, and the C library's
// `stderr` is a global variable that Swift's concurrency rules rightly refuse.

package import SystemPackage
import Unum

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

/// An open file. Its owner keeps it open and closes it.
package struct Descriptor: Sendable {
  package let number: CInt

  package init(_ number: CInt) { self.number = number }

  package static let standardOutput = Descriptor(STDOUT_FILENO)
  package static let standardError = Descriptor(STDERR_FILENO)

  /// Whether it is a terminal.
  package var isTerminal: Bool { isatty(number) == 1 }

  /// Whether it is the stream with this name, a device and an inode in the format of `JOURNAL_STREAM`. The variable
  /// alone proves nothing: a program that inherits it may write elsewhere.
  package func isStream(_ name: String) -> Bool {
    var file = stat()
    return unsafe fstat(number, &file) == 0 && name == "\(file.st_dev):\(file.st_ino)"
  }

  /// Opens a file for writing and keeps its content; creates it if there is none.
  package static func opened(_ path: String) throws(Errno) -> Descriptor {
    let number = unsafe open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o666)
    guard number >= 0 else { throw .last }
    return Descriptor(number)
  }

  /// Whether a short text can be written at once. Also true if a write would fail at once.
  package var hasRoom: Bool {
    var room = pollfd(fd: number, events: Int16(POLLOUT), revents: 0)
    return unsafe poll(&room, 1, 0) != 0
  }

  /// Writes all bytes; a pipe takes them in pieces.
  /// - Parameter mayBlock: whether to wait for a reader, however long. If not, a descriptor without room is an error.
  ///   But if others write to it at the same time, they may take the room, and then this waits all the same.
  package func put(_ text: String, mayBlock: Bool = true) throws(Errno) {
    if let error = putAsMuchAsFits(text, mayBlock: mayBlock).error { throw error }
  }

  /// The same, for callers that must know how much was written: a disk may fill up in the middle of a text.
  /// - Returns: the bytes written, and the error that stopped the write, if any.
  package func putAsMuchAsFits(_ text: String, mayBlock: Bool = true) -> (written: Int, error: Errno?) {
    var text = text
    return text.withUTF8 { bytes in
      var rest = UnsafeRawBufferPointer(bytes)
      let error = unsafe putAll(&rest, mayBlock)
      return (bytes.count - rest.count, error)
    }
  }

  /// Leaves in `rest` what was not written.
  private func putAll(_ rest: inout UnsafeRawBufferPointer, _ mayBlock: Bool) -> Errno? {
    while let start = rest.baseAddress, rest.count > 0 {
      guard mayBlock || hasRoom else { return .wouldBlock }
      let written = unsafe write(number, start, rest.count)
      // If nothing was written, retrying would loop for ever.
      guard written != 0 else { return .wouldBlock }
      if written > 0 {
        unsafe rest = UnsafeRawBufferPointer(rebasing: rest[written...])
        continue
      }
      switch Errno.last {
      case .interrupted: break
      case .wouldBlock where mayBlock:
        var room = pollfd(fd: number, events: Int16(POLLOUT), revents: 0)
        _ = unsafe poll(&room, 1, -1)
      case let error: return error
      }
    }
    return nil
  }

  /// Removes the content of the file. This fails for a pipe or a terminal, which have no length to cut.
  package func truncate() { _ = ftruncate(number, 0) }

  package func shut() { _ = close(number) }
}
