import SystemPackage
import UnumSystem

extension FilePath {
  /// Whether the path leads to a file or a directory that this user may see. A dangling link does not count.
  var exists: Bool { (try? stat()) != nil }

  /// Throws if creating this path would make a name that was meant for a shell.
  func refuseIfMistyped(given: String) throws(ConfigurationError) {
    guard let mistake = mistypedPart else { return }
    throw ConfigurationError(given: given, problem: mistake.cause, remedy: mistake.remedy ?? "")
  }
}
