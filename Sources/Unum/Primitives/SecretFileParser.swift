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
  package static func lines(in text: [UInt8]) -> [(number: Int, words: [ArraySlice<UInt8>])] {
    // Some editors begin a file with a byte order mark.
    let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
    var content = text[...]
    if content.starts(with: byteOrderMark) { content.removeFirst(byteOrderMark.count) }
    let lines = content.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    return zip(1..., lines).compactMap { number, line in
      let words = line.split { " \t\r".utf8.contains($0) }
      guard let firstWord = words.first, !firstWord.starts(with: "#".utf8) else { return nil }
      return (number, words)
    }
  }
}
