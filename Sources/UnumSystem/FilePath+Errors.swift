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

  /// The cause and the remedy in one line.
  package var description: String { cause + (remedy.map { "; \($0)" } ?? "") }
}

extension FilePath {
  /// Why this path could not be used.
  package func explanation(of error: any Error) -> FileProblem {
    guard let error = error as? Errno else { return FileProblem(cause: "\(error)") }
    if error == .noSpace || error == .diskQuotaExceeded {
      return FileProblem(cause: "\(error)", remedy: "make room on its disk")
    }
    if error == .tooManySymbolicLinkLevels, (try? stat(followTargetSymlink: false))?.type == .symbolicLink {
      return FileProblem(cause: "it is a symbolic link", remedy: "put the file itself there")
    }
    var part = FilePath(root: root)
    for component in components {
      let parent = part
      part.append(component)
      do throws(Errno) {
        if try part.stat().type != .directory, part != self { return FileProblem(cause: "\(part) is not a directory") }
      } catch .permissionDenied {
        return parent.denial(to: "enter")
      } catch .noSuchFileOrDirectory {
        return explanation(of: error, missing: part, in: parent)
      } catch _ {
        break
      }
    }
    if error == .readOnlyFileSystem { return readOnly }
    guard error == .permissionDenied || error == .notPermitted else { return FileProblem(cause: "\(error)") }
    // If we may use the file itself, its directory has refused to remove or replace it.
    guard unsafe access(string, R_OK | W_OK) == 0 else { return denial(to: "use") }
    return removingLastComponent().denial(to: "write in")
  }

  private func explanation(of error: Errno, missing part: FilePath, in parent: FilePath) -> FileProblem {
    if (try? part.stat(followTargetSymlink: false)) != nil {
      return FileProblem(cause: "\(part) is a link that leads nowhere")
    }
    return switch error {
    case .permissionDenied, .notPermitted: parent.denial(to: "write in")
    case .readOnlyFileSystem: parent.readOnly
    case .noSuchFileOrDirectory where part != self: FileProblem(cause: "there is no directory \(part)")
    default: FileProblem(cause: "\(error)")
    }
  }

  private var name: String { isEmpty ? "the working directory" : string }

  private var readOnly: FileProblem {
    FileProblem(cause: "\(name) is on a read-only file system", remedy: "make that file system writable")
  }

  private func denial(to action: String) -> FileProblem {
    let owner = (try? (isEmpty ? "." : self).stat()).map {
      ", which belongs to \(user($0.userID.rawValue)) and has mode \(String($0.permissions.rawValue, radix: 8))"
    }
    return FileProblem(
      cause: "this process runs as \(user(geteuid())) and may not \(action) \(name)\(owner ?? "")",
      remedy: "give user \(geteuid()) access with chown or chmod")
  }
}

/// A user's number, and its name if it has one. In a container it often has none.
private func user(_ number: uid_t) -> String {
  // The buffer holds the user's line of /etc/passwd.
  unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 4096) { buffer in
    var entry = unsafe passwd()
    var found: UnsafeMutablePointer<passwd>?
    guard let start = buffer.baseAddress, unsafe getpwuid_r(number, &entry, start, buffer.count, &found) == 0,
      unsafe found != nil
    else { return "user \(number)" }
    return "user \(number) (\(unsafe String(cString: entry.pw_name)))"
  }
}
