// The file of `unum watch --file`, with the value on one line. A new file is renamed over the old one, so readers
// always find a whole value. Where a rename is impossible, or would change the owner, the file is written in place.
//
// A reader with inotify must watch the directory. Given the file's path, watchfiles 1.3.0 sees only the first change,
// and Python's watchdog 7.1.1 never reports "modified".
//
// Foundation's atomic write would sync before the rename, so a busy disk would delay the value. We sync afterwards.
// The file is polled, because inotify misses a moved directory and changes on a network file system. We do not notice
// if only the files of the `--exec` command are lost.
//
// An error is reported once for each cause, and the next poll tries again. The command of `--exec` runs even if the
// file cannot be written, because it may be needed most when the disk is full.

import Glibc
import Logging
import NIOConcurrencyHelpers
import SystemPackage
import Unum
import UnumSystem

final class ValueFile: Sendable {
  /// What an update has come to.
  enum Outcome {
    /// The file holds the value, and nothing was wrong with it.
    case current
    /// The file holds the value again, after somebody had removed or changed it.
    case repaired
    /// The file holds the value, after the last attempt had failed.
    case recovered
    /// The file lacks the value.
    case failed
  }

  private struct State {
    var value: Int64?
    /// The owner and mode to keep: those of the file when it was last seen with the right content, or at the start.
    var original: Stat?
    /// Whether the file lacks the value, because the last attempt failed.
    var isFailing = false
    /// The error or warning that was printed for the last attempt.
    var message: String?
  }

  /// The maximum number of bytes to read: more than the longest value with its newline.
  private static let maximumSize = 32
  /// The permanent errors of an atomic replacement, which come from how the file is set up, with their explanations.
  private static let permanentErrors: [Errno: String] = [
    .resourceBusy: "it is a mount; mount its directory instead",
    .readOnlyFileSystem: "its directory is read-only",
    .permissionDenied: "this user may not write in its directory",
    .notPermitted: "it belongs to another user or group",
    .invalidArgument: "its owner is unknown in this user namespace",
  ]

  let path: FilePath
  /// The temporary file. It is in the same directory, because a rename cannot cross file systems.
  private let temporary: FilePath
  private let syncer: FileSyncer
  private let state = NIOLockedValueBox(State())

  init(_ text: String) throws(ConfigurationError) {
    path = FilePath(text)
    // A rename would replace a link or a device, such as /dev/stdout, and not write to it.
    let existing = try? path.stat(followTargetSymlink: false)
    let isReplaceable = existing == nil || existing?.type == .regular
    guard let name = path.lastComponent, !text.hasSuffix("/"), isReplaceable else {
      throw ConfigurationError(
        given: "--file \(text)", problem: "is not a regular file", remedy: "name one that may be replaced")
    }
    try path.refuseIfMistyped(given: "--file \(text)")
    temporary = path.removingLastComponent().appending(".\(name).\(CurrentProcess.identifier)")
    syncer = FileSyncer(path)
  }

  /// Why the file lacks the value; nil unless the last attempt has failed.
  var problem: String? { state.withLockedValue { $0.isFailing ? $0.message : nil } }

  /// Writes the value if it is new, if the last attempt has failed, or if somebody has removed or changed the file.
  func update(to value: Int64) -> Outcome {
    state.withLockedValue { state in
      let isNew = value != state.value
      let wasFailing = state.isFailing
      // Adopt the file's owner and mode, which an administrator may have changed, unless its content was changed too.
      let intactFile = differs(from: state.value) ? nil : regularFileStatus
      if let intactFile { state.original = intactFile }
      if !isNew, !wasFailing, intactFile != nil { return .current }
      state.value = value
      storeAndReport(value, &state)
      if state.isFailing { return .failed }
      if wasFailing { return .recovered }
      return isNew ? .current : .repaired
    }
  }

  private var regularFileStatus: Stat? {
    guard let status = try? path.stat(followTargetSymlink: false), status.type == .regular else { return nil }
    return status
  }

  /// Whether the file holds anything but this value. False if there is no value to compare yet. Also false if the file
  /// cannot be opened, since rewriting it would not make it readable.
  private func differs(from value: Int64?) -> Bool {
    guard let value, let file = try? FileDescriptor.reading(path.string) else { return false }
    let content = try? file.closeAfter { try file.content(limit: Self.maximumSize) }
    return content != Array("\(value)\n".utf8)
  }

  private func storeAndReport(_ value: Int64, _ state: inout State) {
    let message: String?
    do {
      let warning = try store("\(value)\n", like: state.original)
      syncer.fileWritten()
      message = warning.map { "--file \(path): \($0)" }
      if state.isFailing {
        Terminal.printError("--file \(path): can be written again, and holds \(value)", level: .notice)
      }
      state.isFailing = false
    } catch {
      let error = error as? Errno ?? .ioError
      let failure = OutputError(output: "--file \(path)", reason: explanation(of: error))
      message = "\(failure); trying again"
      state.isFailing = true
    }
    if let message, message != state.message { Terminal.printError(message) }
    state.message = message
    // If there was no file before, keep the owner and mode of the one that we have just made.
    if state.original == nil { state.original = regularFileStatus }
  }

  private func explanation(of error: Errno) -> String {
    if error == .resourceBusy {
      return "it is a mount that this user may not write to; allow that, or mount its directory instead"
    }
    return path.explanation(of: error).description
  }

  /// Replaces the file atomically if possible. Otherwise uses a fallback, and returns a warning about it.
  private func store(_ text: String, like original: Stat?) throws -> String? {
    do {
      try replace(with: text, like: original, keepsOwner: true)
      return nil
    } catch Errno.noSuchFileOrDirectory {
      // Somebody removed the directory in the meantime. A second try creates it again.
      try replace(with: text, like: original, keepsOwner: true)
      return nil
    } catch let error as Errno {
      let reason = Self.permanentErrors[error] ?? "it cannot be replaced (\(error))"
      let isWrittenInPlace = (try? overwrite(with: text)) != nil
      if isWrittenInPlace { return "written in place, and not atomically, because \(reason)" }
      let isPermanent = Self.permanentErrors[error] != nil
      guard isPermanent else { throw error }
      // As a last resort, replace the file with one that belongs to us.
      try replace(with: text, like: original, keepsOwner: false)
      return "written, but it now belongs to this user, who had no permission to write to the old file"
    }
  }

  private func replace(with text: String, like original: Stat?, keepsOwner: Bool) throws {
    try Directory.createParents(of: path)
    // The first file gets its mode from the umask. A replacement stays private until it has the original's mode.
    let permissions = original == nil ? FilePermissions(rawValue: 0o666) : .ownerReadWrite
    // Never write through a link that somebody has put there.
    try? Directory.remove(temporary.string)
    do {
      let file = try FileDescriptor.open(
        temporary, .writeOnly, options: [.create, .exclusiveCreate, .closeOnExec],
        permissions: permissions)
      try file.closeAfter {
        if let original { try Self.copyAccess(of: original, to: file, withOwner: keepsOwner) }
        try file.put(text)
      }
      try Directory.move(temporary.string, to: path.string)
    } catch {
      try? Directory.remove(temporary.string)
      throw error
    }
  }

  /// Copies the mode and the group. With `withOwner`, it also copies the owner, and throws if any step fails. Otherwise
  /// it copies as much as it can.
  private static func copyAccess(of original: Stat, to file: FileDescriptor, withOwner: Bool) throws {
    let current = try file.stat()
    // Drop the set-user-ID, set-group-ID and sticky bits, which a data file does not need.
    let mode = original.permissions.rawValue & 0o777
    let isModeSet = fchmod(file.rawValue, mode) == 0
    if withOwner, !isModeSet { throw Errno.last }
    if current.userID == original.userID, current.groupID == original.groupID { return }
    let owner = withOwner ? original.userID : current.userID
    let isOwnerSet = fchown(file.rawValue, owner.rawValue, original.groupID.rawValue) == 0
    if withOwner, !isOwnerSet { throw Errno.last }
  }

  private func overwrite(with text: String) throws {
    let file = try FileDescriptor.open(path, .writeOnly, options: [.noFollow, .nonBlocking, .closeOnExec])
    try file.closeAfter {
      // Pad with newlines to the old length before truncating, so that readers never see an empty or a mixed value.
      let oldSize = min(Int(try file.stat().size), Self.maximumSize)
      let padding = String(repeating: "\n", count: max(oldSize - text.utf8.count, 0))
      try file.put(text + padding)
      try file.resize(to: Int64(text.utf8.count))
    }
  }
}
