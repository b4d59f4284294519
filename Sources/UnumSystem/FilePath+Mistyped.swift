// Finds paths that were meant for a shell. Quotes, a comment, a tilde or a variable would otherwise become the name of
// a new directory, and the value would not be where its owner looks for it.

package import SystemPackage
import UnumText

extension FilePath {
  /// Why the missing parts of this path must not be created; nil if they may be. Whatever exists is used.
  package var mistypedPart: FileProblem? {
    var part = FilePath(root: root)
    for component in components {
      part.append(component)
      guard let mistake = Self.mistake(in: component.string), !part.hasDirectoryEntry else { continue }
      return FileProblem(
        cause: "the name [\(component)] \(mistake), and does not exist",
        remedy: "correct the path, or create that name yourself")
    }
    return nil
  }

  private static func mistake(in name: String) -> String? {
    name.hasPrefix("~") ? "begins with a tilde that no shell has expanded" : name.typingMistake
  }
}
