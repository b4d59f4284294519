// Text as people save it. Every file that they give to Unum becomes text here.

package enum TextFile {
  /// Why `text(from:)` has refused a file, and what to do about it.
  package static let problem: String = "is not UTF-8 text"
  package static let remedy: String = "save it as UTF-8"

  /// The text of a file; nil unless it is UTF-8. Zero bytes are valid in UTF-8, but no text has them, and UTF-16 does.
  package static func text(from bytes: some Sequence<UInt8>) -> String? {
    guard !bytes.contains(0) else { return nil }
    return String(validating: bytes, as: UTF8.self)
  }

  /// The lines, without the spaces around them, and without byte order marks. Any line may begin with such a mark,
  /// because people join files with `cat`.
  package static func lines(in text: String) -> [String] {
    text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map { line in
      String(line.unicodeScalars.drop { $0 == byteOrderMark }).trimmed
    }
  }

  private static let byteOrderMark: Unicode.Scalar = "\u{FEFF}"
}
