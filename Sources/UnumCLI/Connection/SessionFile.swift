// The session file: a `ClusterSession` as JSON, with the greatest stamp that a user's commands have seen.
//
// Commands may run at the same time, such as `unum watch` beside `unum set`. So each compares and writes under a lock.
// With an atomic rename alone, the slower command could restore an older stamp.

import SystemPackage
import Unum
import UnumClient
import UnumSystem
import UnumText

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif
#if canImport(Glibc)
  import Glibc
#endif

struct SessionFile {
  /// The error for a file that cannot be used with this cluster.
  struct MismatchError: Error, CustomStringConvertible {
    var description: String
  }

  let path: String

  /// The file's size limit in bytes, far above a stamp and a cluster's name.
  private static let longest = 4096

  /// Stores and returns the greater of this session and the file's, or with `isReset` this session even if it is older.
  /// - Throws: `MismatchError`, `OutputError` if the file cannot be written, `ConfigurationError` if it holds other data.
  @discardableResult
  func merge(_ session: ClusterSession?, isReset: Bool = false) throws -> ClusterSession? {
    try locked { file in
      var bytes = [UInt8](repeating: 0, count: SessionFile.longest)
      let size = unsafe try bytes.withUnsafeMutableBytes { unsafe try file.read(fromAbsoluteOffset: 0, into: $0) }
      let held = try parse(bytes.prefix(size))
      guard let session else { return held }
      if let held, held.cluster != session.cluster { throw belongs(to: held.cluster) }
      if let held, held.stamp >= session.stamp, !isReset { return held }
      let line = Array((JSON.text(session) + "\n").utf8)
      // Pad with newlines to the old length, in case this process dies before it truncates the file.
      try file.writeAll(toAbsoluteOffset: 0, line + repeatElement(UInt8(ascii: "\n"), count: max(size - line.count, 0)))
      try file.resize(to: Int64(line.count))
      return session
    }
  }

  /// Opens or creates the file, and holds an exclusive lock on it during `use`.
  func locked<Result>(_ use: (FileDescriptor) throws -> Result) throws -> Result {
    do {
      try Directory.createParents(of: FilePath(path))
      let file = try FileDescriptor.open(
        FilePath(path), .readWrite, options: [.create, .closeOnExec], permissions: .ownerReadWrite)
      defer { try? file.close() }
      guard try file.stat().type == .regular else { throw notASession }
      while flock(file.rawValue, LOCK_EX) != 0 {
        guard errno == EINTR else { throw Errno(rawValue: errno) }
      }
      return try use(file)
    } catch let error as Errno {
      throw OutputError(
        output: "session file \(path)", reason: FilePath(path).explanation(of: error).description)
    }
  }

  func belongs(to cluster: String) -> any Error {
    MismatchError(
      description: "session file \(path): it belongs to the cluster \(UntrustedText.name(cluster)), and the node is in "
        + "another one; use one file for each cluster")
  }

  private func parse(_ bytes: ArraySlice<UInt8>) throws -> ClusterSession? {
    let lines = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline)
    guard bytes.count < SessionFile.longest else { throw notASession }
    guard let line = lines.first else { return nil }
    if lines.count == 1, Stamp(text: String(line)) != nil {
      throw MismatchError(
        description: "session file \(path): it holds a stamp without the name of its cluster, and could overwrite "
          + "another cluster's value; remove the file to begin a new session")
    }
    guard let session = try? JSONDecoder().decode(ClusterSession.self, from: Data(bytes)) else { throw notASession }
    return session
  }

  private var notASession: ConfigurationError {
    ConfigurationError(
      given: "session file \(path)", problem: "is not a file with a session", remedy: "name another file")
  }
}
