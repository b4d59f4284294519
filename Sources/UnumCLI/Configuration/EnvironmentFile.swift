// Reads a unit's `EnvironmentFile` as systemd does (`man systemd.exec`), so that a command finds the node that runs.
//
// Unlike in a shell, `#` begins a comment only at the start of a line, quotes count only at the start of a value or
// after other quotes, and nothing is expanded. A byte order mark spoils the first name, as it does for systemd.

import UnumText

struct EnvironmentFile {
  private var rest: Substring.UnicodeScalarView

  private static let lineEnds: String.UnicodeScalarView = "\n\r".unicodeScalars
  private static let blanks: String.UnicodeScalarView = " \t".unicodeScalars
  /// What a backslash escapes within double quotes. Before anything else it stays.
  private static let escapedInQuotes: String.UnicodeScalarView = #""\`$"#.unicodeScalars

  /// The variables that a text sets. Of two assignments, the later one wins.
  static func variables(in text: String) -> [String: String] {
    var file = EnvironmentFile(rest: text[...].unicodeScalars)
    var variables: [String: String] = [:]
    while !file.rest.isEmpty {
      guard let (name, value) = file.takeAssignment(), isValid(name: name) else { continue }
      variables[name] = value
    }
    return variables
  }

  /// Whether the text would set other variables without its byte order marks. A mark before a comment does no harm.
  static func isSpoiledByByteOrderMark(_ text: String) -> Bool {
    variables(in: text) != variables(in: text.filter { $0 != "\u{FEFF}" })
  }

  private static func isValid(name: String) -> Bool {
    guard name.first?.isNumber == false else { return false }
    return name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
  }

  /// Takes a line with its continuations; nil if it is a comment, or has no `=`.
  private mutating func takeAssignment() -> (name: String, value: String)? {
    take(while: Self.blanks.contains)
    let isComment = rest.first == "#" || rest.first == ";"
    let name = take { !Self.lineEnds.contains($0) && (isComment || $0 != "=") }
    guard rest.popFirst() == "=" else { return nil }
    return (name.trimmed, takeValue())
  }

  private mutating func takeValue() -> String {
    var value = ""
    while true {
      take(while: Self.blanks.contains)
      guard let quote = rest.first, quote == "'" || quote == "\"" else { return value + takeUnquoted() }
      rest.removeFirst()
      value += takeQuoted(until: quote)
    }
  }

  private mutating func takeQuoted(until quote: Unicode.Scalar) -> String {
    var text = ""
    while let scalar = rest.popFirst(), scalar != quote {
      guard scalar == "\\", quote == "\"" else {
        text.unicodeScalars.append(scalar)
        continue
      }
      guard let next = rest.popFirst(), next != "\n" else { continue }
      text += Self.escapedInQuotes.contains(next) ? "\(next)" : "\\\(next)"
    }
    return text
  }

  /// Takes the rest of the line, without the blanks at its end. A backslash escapes anything, and joins two lines.
  private mutating func takeUnquoted() -> String {
    var text = ""
    while true {
      let blanks = take(while: Self.blanks.contains)
      guard let scalar = rest.popFirst(), !Self.lineEnds.contains(scalar) else { return text }
      text += blanks
      let literal = scalar == "\\" ? rest.popFirst() : scalar
      if let literal, !Self.lineEnds.contains(literal) { text.unicodeScalars.append(literal) }
    }
  }

  @discardableResult
  private mutating func take(while isWanted: (Unicode.Scalar) -> Bool) -> String {
    let taken = rest.prefix(while: isWanted)
    rest = rest[taken.endIndex...]
    return String(taken)
  }
}
