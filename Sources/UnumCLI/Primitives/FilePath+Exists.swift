import SystemPackage

extension FilePath {
  /// Whether the path leads to a file or a directory that this user may see. A dangling link does not count.
  var exists: Bool { (try? stat()) != nil }
}
