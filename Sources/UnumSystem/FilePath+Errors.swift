// Explains a file error, and how to fix it. "No such file or directory" or "Permission denied" may be about any
// component of the path, so we look for the one that is at fault.

package import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// Why a file could not be used.
package struct FileProblem: Sendable, CustomStringConvertible {
  /// The component of the path that is at fault, or else the error's description.
  package var cause: String
  /// How to fix it; nil if we have no advice.
  package var remedy: String?

  package init(cause: String, remedy: String? = nil) {
    self.cause = cause
    self.remedy = remedy
  }

  /// The cause and the remedy in one line.
  package var description: String {
    guard let remedy else { return cause }
    return "\(cause); \(remedy)"
  }
}

extension Errno {
  package var isDiskFull: Bool { self == .noSpace || self == .diskQuotaExceeded }
}

extension FilePath {
  /// Whether anything has this name, even a dangling link.
  var hasDirectoryEntry: Bool { (try? stat(followTargetSymlink: false)) != nil }

  private var isSymbolicLink: Bool { (try? stat(followTargetSymlink: false))?.type == .symbolicLink }

  /// Why this path could not be used.
  package func explanation(of error: any Error) -> FileProblem {
    guard let originalError = error as? Errno else { return FileProblem(cause: "\(error)") }
    if originalError.isDiskFull {
      return FileProblem(cause: "\(originalError)", remedy: "make room on its disk")
    }
    if originalError == .tooManySymbolicLinkLevels, isSymbolicLink {
      return FileProblem(cause: "it is a symbolic link", remedy: "put the file itself there")
    }
    var part = FilePath(root: root)
    for component in components {
      let parent = part
      part.append(component)
      do throws(Errno) {
        let isDirectory = try part.stat().type == .directory
        if part != self, !isDirectory { return FileProblem(cause: "\(part) is not a directory") }
      } catch .permissionDenied {
        return parent.permissionProblem(tryingTo: "enter")
      } catch .noSuchFileOrDirectory {
        return explanation(of: originalError, missing: part, in: parent)
      } catch {
        break
      }
    }
    if originalError == .readOnlyFileSystem { return readOnlyProblem }
    guard originalError == .permissionDenied || originalError == .notPermitted else {
      return FileProblem(cause: "\(originalError)")
    }
    guard unsafe access(string, R_OK | W_OK) == 0 else { return permissionProblem(tryingTo: "use") }
    // We may use the file itself, so the error came from removing or replacing it in its directory.
    return removingLastComponent().permissionProblem(tryingTo: "write in")
  }

  private func explanation(of error: Errno, missing part: FilePath, in parent: FilePath) -> FileProblem {
    if part.hasDirectoryEntry {
      return FileProblem(cause: "\(part) is a link that leads nowhere")
    }
    if error == .noSuchFileOrDirectory, let mistake = part.mistypedPart {
      return FileProblem(cause: mistake.cause, remedy: "correct the path")
    }
    return switch error {
    case .permissionDenied, .notPermitted: parent.permissionProblem(tryingTo: "write in")
    case .readOnlyFileSystem: parent.readOnlyProblem
    case .noSuchFileOrDirectory where part != self: FileProblem(cause: "there is no directory \(part)")
    default: FileProblem(cause: "\(error)")
    }
  }

  private var name: String { isEmpty ? "the working directory" : string }

  private var readOnlyProblem: FileProblem {
    FileProblem(cause: "\(name) is on a read-only file system", remedy: "make that file system writable")
  }

  private func permissionProblem(tryingTo action: String) -> FileProblem {
    let path: FilePath = isEmpty ? "." : self
    var ownership = ""
    if let status = try? path.stat() {
      let mode = String(status.permissions.rawValue, radix: 8)
      ownership = ", which belongs to \(userDescription(status.userID.rawValue)) and has mode \(mode)"
    }
    return FileProblem(
      cause: "this process runs as \(userDescription(geteuid())) and may not \(action) \(name)\(ownership)",
      remedy: "give user \(geteuid()) access with chown or chmod")
  }
}

/// A user's number, and its name if it has one. In a container it often has none.
private func userDescription(_ number: uid_t) -> String {
  // The buffer holds the user's line of /etc/passwd.
  unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 4096) { buffer in
    var entry = unsafe passwd()
    var found: UnsafeMutablePointer<passwd>?
    guard let start = buffer.baseAddress else { return "user \(number)" }
    let status = unsafe getpwuid_r(number, &entry, start, buffer.count, &found)
    guard status == 0, unsafe found != nil else { return "user \(number)" }
    return "user \(number) (\(unsafe String(cString: entry.pw_name)))"
  }
}
