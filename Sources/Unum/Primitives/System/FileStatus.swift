// Which file a path leads to, and its size, but not its times.
//
// Once somebody has asked for a file's times, as `stat` does, Linux updates them at the next write, however soon that
// comes. The sync then has to write the inode too, which makes writes in a loop a fifth slower. `statx` lets us ask for
// less. Where the C library lacks it, or a container's filter forbids it, we use `stat`.

import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

struct FileStatus: Sendable {
  struct Identity: Equatable, Sendable {
    let device: UInt64
    let inode: UInt64
  }

  let identity: Identity
  let size: Int

  /// The status of an open file.
  init(of file: FileDescriptor) throws(Errno) {
    if let status = try Self.statusWithoutTimes(of: "", in: file.rawValue) {
      self = status
    } else {
      self.init(try file.stat())
    }
  }

  /// The status of what has this path. If that is a symbolic link, it is not followed.
  init(at path: String) throws(Errno) {
    if let status = try Self.statusWithoutTimes(of: path, in: AT_FDCWD) {
      self = status
    } else {
      self.init(try FilePath(path).stat(followTargetSymlink: false))
    }
  }

  private init(_ status: Stat) {
    let device: UInt64 = UInt64(truncatingIfNeeded: status.deviceID.rawValue)
    identity = Identity(device: device, inode: UInt64(status.inode.rawValue))
    size = Int(status.size)
  }

  private init(statxWords words: [UInt64]) {
    identity = Identity(device: words[Statx.deviceWord], inode: words[Statx.inodeWord])
    size = Int(words[Statx.sizeWord])
  }

  /// Calls `statx`; nil if there is none. An empty path means the descriptor's own file.
  private static func statusWithoutTimes(of path: String, in descriptor: CInt) throws(Errno) -> FileStatus? {
    guard let statx = unsafe Statx.function else { return nil }
    var words: [UInt64] = Array(repeating: 0, count: Statx.wordCount)
    let flags: CInt = AT_SYMLINK_NOFOLLOW | Statx.emptyPathFlag
    guard unsafe statx(descriptor, path, flags, Statx.inodeAndSizeMask, &words) == 0 else { throw .last }
    return FileStatus(statxWords: words)
  }
}

/// What Swift's Glibc module lacks of statx(2). The numbers are the same on all architectures (see linux/stat.h).
private enum Statx {
  typealias Function = @convention(c) (CInt, UnsafePointer<CChar>, CInt, UInt32, UnsafeMutableRawPointer) -> CInt

  /// Nil if the call does not work. That is decided once, because `stat` encodes a device differently.
  static let function: Function? = {
    guard let symbol = unsafe dlsym(nil, "statx") else { return nil }
    let statx: Function = unsafe unsafeBitCast(symbol, to: Function.self)
    var words: [UInt64] = Array(repeating: 0, count: wordCount)
    guard unsafe statx(AT_FDCWD, "/", 0, inodeAndSizeMask, &words) == 0 else { return nil }
    return unsafe statx
  }()
  /// `AT_EMPTY_PATH`.
  static let emptyPathFlag: CInt = 0x1000
  /// `STATX_INO | STATX_SIZE`. The device always comes.
  static let inodeAndSizeMask: UInt32 = 0x300
  /// The length of `struct statx` in 64-bit words, and the positions of `stx_ino` and `stx_size`.
  static let wordCount: Int = 32
  static let inodeWord: Int = 4
  static let sizeWord: Int = 5
  /// The word that holds both `stx_dev_major` and `stx_dev_minor`.
  static let deviceWord: Int = 17
}
