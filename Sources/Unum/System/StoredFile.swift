// A small file that must survive a power cut. It takes every step that the system offers for that, and never retries a
// failed write or sync.

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

/// An open file that is written in place. Its owner closes it.
package struct StoredFile: Sendable {
  private let number: CInt

  /// Opens a file for reading and writing.
  /// - Parameter isNew: whether to create it, or to empty it if it exists; otherwise it must exist.
  package init(_ path: String, isNew: Bool) throws(SystemError) {
    number = unsafe open(path, O_RDWR | O_CLOEXEC | (isNew ? O_CREAT | O_TRUNC : 0), 0o600)
    guard number >= 0 else { throw .last }
  }

  /// Opens or creates a file that processes take turns with, and waits for our turn, which lasts until the file is
  /// closed.
  package init(sharing path: String) throws(SystemError) {
    number = unsafe open(path, O_RDWR | O_CLOEXEC | O_CREAT, 0o600)
    guard number >= 0 else { throw .last }
    while flock(number, LOCK_EX) != 0 {
      let error = SystemError.last
      guard error != .interrupted else { continue }
      shut()
      throw error
    }
  }

  /// Opens a file read-only. It never waits, not even for somebody to write into a pipe.
  package init(reading path: String) throws(SystemError) {
    number = unsafe open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard number >= 0 else { throw .last }
  }

  /// Whether it is a regular file, and whether every user of the machine may read or change it.
  package func kind() throws(SystemError) -> (isRegular: Bool, isOpenToAll: Bool) {
    var status = stat()
    guard unsafe fstat(number, &status) == 0 else { throw .last }
    return (status.st_mode & S_IFMT == S_IFREG, status.st_mode & (S_IROTH | S_IWOTH) != 0)
  }

  /// Whether this path leads to this very file, and not to another one that has taken its name.
  package func isAt(_ path: String) throws(SystemError) -> Bool {
    var (ours, named) = (stat(), stat())
    guard unsafe fstat(number, &ours) == 0, unsafe stat(path, &named) == 0 else { throw .last }
    return ours.st_dev == named.st_dev && ours.st_ino == named.st_ino
  }

  /// The whole content, up to this many bytes.
  /// - Parameter page: the size of a page; if given, a page that the disk cannot read counts as zeros, and otherwise it
  ///   is an error.
  package func content(limit: Int, page: Int? = nil) throws(SystemError) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: limit)
    var count = 0
    while count < limit {
      let taken = unsafe bytes.withUnsafeMutableBytes { buffer in
        unsafe pread(number, buffer.baseAddress.map { unsafe $0 + count }, limit - count, off_t(count))
      }
      if taken < 0, SystemError.last == .interrupted { continue }
      if taken < 0, let page, SystemError.last == .inputOutput {
        count = min((count / page + 1) * page, limit)
        continue
      }
      guard taken >= 0 else { throw .last }
      guard taken > 0 else { break }
      count += taken
    }
    return Array(bytes.prefix(count))
  }

  /// Writes all of this. A disk that takes only a part is full.
  package func write(_ bytes: [UInt8], at offset: Int) throws(SystemError) {
    let written = unsafe bytes.withUnsafeBytes { unsafe pwrite(number, $0.baseAddress, $0.count, off_t(offset)) }
    guard written >= 0 else { throw .last }
    guard written == bytes.count else { throw .noSpace }
  }

  /// Cuts the file to this many bytes.
  package func truncate(to count: Int) throws(SystemError) {
    guard ftruncate(number, off_t(count)) == 0 else { throw .last }
  }

  /// Returns when everything written is on the disk.
  package func sync() throws(SystemError) {
    #if canImport(Darwin)
      // On Darwin, `fsync` leaves the data in the disk's cache.
      let result = fcntl(number, F_FULLFSYNC)
    #else
      let result = fdatasync(number)
    #endif
    guard result >= 0 else { throw .last }
  }

  /// Keeps other processes from locking the file until this one closes it or ends.
  package func lock() throws(SystemError) {
    guard flock(number, LOCK_EX | LOCK_NB) == 0 else { throw .last }
  }

  package func shut() { _ = close(number) }
}

/// Operations on directories and file names.
package enum Directory {
  /// Creates a directory, if there is none.
  /// - Returns: whether it was created.
  package static func create(_ path: String) throws(SystemError) -> Bool {
    guard unsafe mkdir(path, 0o700) != 0 else { return true }
    let error = SystemError.last
    guard error == .exists else { throw error }
    return false
  }

  /// Renames a file, replacing any file that has the new name.
  package static func rename(_ path: String, to other: String) throws(SystemError) {
    #if canImport(Glibc)
      let result = unsafe Glibc.rename(path, other)
    #elseif canImport(Musl)
      let result = unsafe Musl.rename(path, other)
    #else
      let result = unsafe Darwin.rename(path, other)
    #endif
    guard result == 0 else { throw .last }
  }

  /// Removes a file.
  package static func remove(_ path: String) throws(SystemError) {
    guard unsafe unlink(path) == 0 else { throw .last }
  }

  /// Returns when the names in a directory are on the disk.
  package static func sync(_ path: String) throws(SystemError) {
    let number = unsafe open(path, O_RDONLY | O_CLOEXEC)
    guard number >= 0 else { throw .last }
    defer { _ = close(number) }
    guard fsync(number) == 0 else { throw .last }
  }
}
