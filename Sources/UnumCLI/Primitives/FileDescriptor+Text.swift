// Writes text to files, pipes and terminals with plain `write` calls. `print` to a pipe is buffered until the process
// ends, and the C library's `stderr` is a global variable that Swift's concurrency rules reject.

import Glibc
import SystemPackage

extension FileDescriptor {
  /// Whether this descriptor is the stream with this `<device>:<inode>`, as systemd puts it in `JOURNAL_STREAM`. It is
  /// not enough that the variable is set, because we may have inherited it while our output was redirected.
  func isStream(_ name: String) -> Bool {
    guard let status = try? stat() else { return false }
    return name == "\(status.deviceID.rawValue):\(status.inode.rawValue)"
  }

  /// Whether a short write would return at once, whether it succeeds or fails.
  var hasRoom: Bool { waitForRoom(milliseconds: 0) }

  var isPipe: Bool { (try? stat())?.type == .fifo }

  /// How many bytes wait in this pipe for its reader; 0 if this is no pipe.
  var unreadByteCount: Int {
    var count: CInt = 0
    guard isPipe, unsafe ioctl(rawValue, UInt(FIONREAD), &count) == 0 else { return 0 }
    return Int(count)
  }

  /// Whether this is the writing end of a pipe that has no reader. It writes nothing, and never blocks.
  var isBrokenPipe: Bool {
    guard isPipe else { return false }
    // `poll` reports errors even if no event is requested.
    var request = pollfd(fd: rawValue, events: 0, revents: 0)
    guard unsafe poll(&request, 1, 0) > 0 else { return false }
    return request.revents & Int16(POLLERR) != 0
  }

  /// Waits until a write would not block, and returns false on timeout. -1 means no limit.
  private func waitForRoom(milliseconds: CInt) -> Bool {
    var request = pollfd(fd: rawValue, events: Int16(POLLOUT), revents: 0)
    return unsafe poll(&request, 1, milliseconds) != 0
  }

  /// Writes the whole text, in pieces if necessary.
  func put(_ text: String) throws(Errno) {
    if let error = putAsMuchAsFits(text).error { throw error }
  }

  /// Writes until the text ends or an error occurs, such as a full disk. Returns the bytes written, and the error.
  func putAsMuchAsFits(_ text: String) -> (written: Int, error: Errno?) {
    let bytes = Array(text.utf8)
    var written = 0
    while written < bytes.count {
      do {
        let count = try unsafe bytes[written...].withUnsafeBytes { try unsafe write($0) }
        // If nothing was written, retrying would loop for ever.
        guard count > 0 else { return (written, .wouldBlock) }
        written += count
      } catch Errno.wouldBlock {
        _ = waitForRoom(milliseconds: -1)
      } catch {
        return (written, error as? Errno ?? .ioError)
      }
    }
    return (written, nil)
  }
}
