// What people add to a text by accident. Docker's env files and systemd pass some of it on, unlike a shell.

extension StringProtocol {
  /// The text without the spaces, tabs and line breaks around it.
  package var trimmed: String {
    let isBlank = { (byte: UInt8) -> Bool in " \t\r\n".utf8.contains(byte) }
    let rest = utf8.drop(while: isBlank)
    return String(decoding: rest.dropLast(rest.reversed().prefix(while: isBlank).count), as: UTF8.self)
  }

  /// What makes a name look mistyped, as the rest of a sentence about it; nil if nothing does.
  package var typingMistake: String? {
    let ends = [unicodeScalars.first, unicodeScalars.last].compactMap { $0?.properties }
    if contains(" #") { return "has a comment in it" }
    if hasPrefix("$") { return "is a variable that no shell has expanded" }
    if ends.contains(where: \.isQuotationMark) { return "begins or ends with a quote" }
    return ends.contains(where: \.isWhitespace) ? "begins or ends with a space or a line end" : nil
  }
}
