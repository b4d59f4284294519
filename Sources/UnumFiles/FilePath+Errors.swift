// Finds the faulty part of a path: "No such file or directory" or "Permission denied" may be about any component.

public import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension FilePath {
  /// Why this path could not be used: the component that is at fault, or else the error's description.
  public func explanation(of error: any Error) -> String {
    guard let error = error as? Errno else { return "\(error)" }
    if error == .tooManySymbolicLinkLevels, (try? stat(followTargetSymlink: false))?.type == .symbolicLink {
      return "it is a symbolic link"
    }
    var part = FilePath(root: root)
    for component in components {
      let parent = part.isEmpty ? "the working directory" : part.string
      part.append(component)
      do throws(Errno) {
        if try part.stat().type != .directory, part != self { return "\(part) is not a directory" }
      } catch .permissionDenied {
        return "user \(geteuid()) may not enter \(parent)"
      } catch _ {
        return explanation(of: error, missing: part, in: parent)
      }
    }
    return "\(error)"
  }

  private func explanation(of error: Errno, missing part: FilePath, in parent: String) -> String {
    if (try? part.stat(followTargetSymlink: false)) != nil { return "\(part) is a link that leads nowhere" }
    return switch error {
    case .permissionDenied: "user \(geteuid()) may not write in \(parent)"
    case .readOnlyFileSystem: "\(parent) is on a read-only file system"
    case .noSuchFileOrDirectory where part != self: "there is no directory \(part)"
    default: "\(error)"
    }
  }
}
