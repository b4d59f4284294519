// Syncs, locks and directories for durable files, which swift-system lacks. Nothing retries a failed write or sync.

package import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension FileDescriptor {
  /// The maximum size of one read in bytes. We do not allocate the caller's whole limit at once: it may be a thousand
  /// times the file's size, and the allocator would keep that memory for good.
  private static let maximumChunkSize = 16_384

  /// Opens a file that only this user may see, for reading and writing. It never follows a symbolic link, which another
  /// user may have put there.
  /// - Parameter creates: whether to create the file if there is none.
  package static func openPrivate(_ path: String, creates: Bool = false) throws -> FileDescriptor {
    var options: OpenOptions = [.closeOnExec, .noFollow]
    if creates { options.insert(.create) }
    return try open(FilePath(path), .readWrite, options: options, permissions: .ownerReadWrite)
  }

  /// Creates an empty file that only this user may see, in place of any file or link that has its name.
  package static func createPrivate(_ path: String) throws -> FileDescriptor {
    try? Directory.remove(path)
    let options: OpenOptions = [.closeOnExec, .create, .exclusiveCreate]
    return try open(FilePath(path), .readWrite, options: options, permissions: .ownerReadWrite)
  }

  /// Opens a file read-only. It never blocks, not even on a pipe without a writer.
  package static func reading(_ path: String) throws -> FileDescriptor {
    try open(FilePath(path), .readOnly, options: [.closeOnExec, .nonBlocking])
  }

  /// Reads up to `limit` bytes, from the offset `start`.
  /// - Parameter substitute: called after an I/O error, with the number of bytes read so far. It returns at least one
  ///   byte to use in place of the unreadable ones.
  package func content(
    limit: Int, from start: Int = 0, substitute: (Int) throws -> ArraySlice<UInt8> = { _ in throw Errno.ioError }
  ) throws -> [UInt8] {
    var bytes: [UInt8] = []
    while bytes.count < limit {
      do {
        let chunkSize = min(limit - bytes.count, Self.maximumChunkSize)
        let offset = Int64(start + bytes.count)
        let chunk = try unsafe [UInt8](unsafeUninitializedCapacity: chunkSize) { buffer, bytesRead in
          bytesRead = try unsafe read(fromAbsoluteOffset: offset, into: .init(buffer))
        }
        guard !chunk.isEmpty else { break }
        // Assigning the first chunk saves a copy.
        if bytes.isEmpty { bytes = chunk } else { bytes += chunk }
      } catch Errno.ioError {
        bytes += try substitute(bytes.count)
      }
    }
    return bytes
  }

  /// Writes all bytes at this offset. A partial write throws `noSpace`.
  package func overwrite(_ bytes: [UInt8], at offset: Int) throws {
    let written = try unsafe bytes.withUnsafeBytes { try unsafe write(toAbsoluteOffset: Int64(offset), $0) }
    guard written == bytes.count else { throw Errno.noSpace }
  }

  /// Fsyncs the file, so that everything written to it survives a power cut.
  package func sync() throws(Errno) {
    #if canImport(Darwin)
      // On Darwin, `fsync` leaves the data in the disk's cache.
      guard fcntl(rawValue, F_FULLFSYNC) >= 0 else { throw .last }
    #else
      guard fdatasync(rawValue) == 0 else { throw .last }
    #endif
  }

  /// Locks the file exclusively until this descriptor is closed; throws `wouldBlock` if it is locked already.
  package func lock() throws(Errno) {
    guard flock(rawValue, LOCK_EX | LOCK_NB) == 0 else { throw .last }
  }
}

extension [UInt8] {
  /// Compares with `memcmp`, because `==` compares bytes one by one, and is slow for whole pages.
  package func hasSameBytes(as other: [UInt8]) -> Bool {
    unsafe count == other.count && memcmp(self, other, count) == 0
  }
}

/// Operations on directories and the names in them.
package enum Directory {
  /// Creates the directories that lead to this path, like `mkdir -p`, and fsyncs their parents.
  package static func createParents(of path: FilePath) throws {
    let parent = path.removingLastComponent()
    let isRootOrEmpty = parent.lastComponent == nil
    if isRootOrEmpty || parent.hasDirectoryEntry { return }
    try createParents(of: parent)
    let wasCreated = try create(parent.string, mode: 0o777)
    // Errors are ignored, because a directory that we may not read cannot be synced.
    if wasCreated { try? sync(parent.string + "/..") }
  }

  /// Creates a directory if there is none, and returns whether it did.
  package static func create(_ path: String, mode: CModeT = 0o700) throws(Errno) -> Bool {
    if unsafe mkdir(path, mode) == 0 { return true }
    guard Errno.last == .fileExists else { throw .last }
    return false
  }

  /// Renames a file, replacing any file that has the new name.
  package static func move(_ path: String, to other: String) throws(Errno) {
    guard unsafe rename(path, other) == 0 else { throw .last }
  }

  /// Removes a file.
  package static func remove(_ path: String) throws(Errno) {
    guard unsafe unlink(path) == 0 else { throw .last }
  }

  /// Fsyncs a directory, so that its entries survive a power cut.
  package static func sync(_ path: String) throws {
    let directory = try FileDescriptor.reading(path)
    try directory.closeAfter {
      guard fsync(directory.rawValue) == 0 else { throw Errno.last }
    }
  }
}
