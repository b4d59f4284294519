import UnumText

/// Why keys or tokens cannot be used. The error never repeats a secret, because errors end up in logs.
public struct SecretError: Error, Equatable, Sendable, CustomStringConvertible {
  /// What is wrong. For a mistake in a text, it names the line.
  public var problem: String
  /// What to do about it.
  public var remedy: String

  package init(problem: String, remedy: String) {
    self.problem = problem
    self.remedy = remedy
  }

  /// The problem and the remedy in one line.
  public var description: String { "\(problem); \(remedy)" }
}

/// Parses the files in which operators write secrets, a few words per line.
package enum SecretFileParser {
  /// The words of each line, with its number. Empty lines and lines that begin with `#` are skipped.
  package static func lines(in text: String) -> [(number: Int, words: [String])] {
    zip(1..., TextFile.lines(in: text)).compactMap { number, line in
      let words = line.split(whereSeparator: \.isWhitespace).map(String.init)
      guard let firstWord = words.first, !firstWord.hasPrefix("#") else { return nil }
      return (number, words)
    }
  }
}
