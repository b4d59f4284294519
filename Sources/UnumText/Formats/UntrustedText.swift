// A member's name, a notifier and a request's target are untrusted bytes from the network. Shown as they are, a line
// break would forge a line of the log, an escape sequence would repaint the terminal, and a quote would end a label. So
// each place escapes such text for its destination. Odd text is never rejected, so that people can trace its source.

/// Escapes untrusted text, so that it is safe to show.
package enum UntrustedText {
  /// The maximum size in bytes of an untrusted text that a message quotes: enough to identify the mistake.
  package static let maximumQuotedSize = 64

  /// The maximum size in bytes of a host name (RFC 1035, section 2.3.4), which is shown whole.
  private static let maximumHostNameSize = 253

  /// The prefix of the tokens of `unum keygen`, by which our own redaction and secret scanners recognise them.
  package static let tokenPrefix = "unum_"

  /// The length of the shortest token: 128 bits in base64.
  private static let minimumSecretLength = 22
  /// The length of the longest token, with a path in front of it.
  private static let maximumSecretLength = 512
  /// How many characters of a redacted secret remain.
  private static let unredactedLength = 4

  /// Escapes a text for a plain line. Letters of any script stay, everything invisible becomes `\u{…}`, and a text of
  /// more than `limit` bytes ends in `…`.
  package static func visible(_ text: String, limit: Int = maximumQuotedSize) -> String {
    let shortened = prefix(text, bytes: limit)
    var result = ""
    for scalar in shortened.unicodeScalars {
      if scalar == "\\" { result += "\\" }
      result.unicodeScalars.append(scalar)
    }
    if shortened.utf8.count < text.utf8.count { result += "…" }
    return line(result)
  }

  /// Makes a whole line safe in a terminal. It leaves backslashes alone, so the names in it are not escaped twice.
  package static func line(_ text: String) -> String {
    escapingInvisible(in: text) { "\\u{\(String($0.value, radix: 16, uppercase: true))}" }
  }

  /// Replaces each scalar that is not visible.
  static func escapingInvisible(in text: String, with escape: (Unicode.Scalar) -> String) -> String {
    if isVisible(text) { return text }
    return text.unicodeScalars.map { isVisible($0) ? String($0) : escape($0) }.joined()
  }

  /// Escapes a text that may be as long as a host name: a seed, a member's name, a resolver's error.
  package static func host(_ text: String) -> String { visible(text, limit: maximumHostNameSize) }

  /// Escapes a name among other words, and quotes it unless it is plain, so that it cannot read like two list entries.
  package static func name(_ name: String) -> String {
    let isPlain = !name.isEmpty && name.unicodeScalars.allSatisfy { needsNoQuotes($0) }
    return isPlain ? host(name) : quoted(name)
  }

  /// Escapes names, and joins them with commas.
  package static func list(_ names: [String]) -> String { names.map(name).joined(separator: ", ") }

  /// How many names a list shows before "and 3 more": about as many host names as fit in a line.
  private static let maximumListedNames = 5

  /// The first few names, and how many more there are.
  package static func abbreviatedList(_ names: [String]) -> String {
    let shown = list(Array(names.prefix(maximumListedNames)))
    let omittedCount = names.count - maximumListedNames
    guard omittedCount > 0 else { return shown }
    return "\(shown) and \(omittedCount) more"
  }

  /// Escapes a name and puts it in quotes, with any quotes inside it escaped.
  package static func quoted(_ name: String) -> String {
    var result = "\""
    // Iterate over scalars: a quote followed by an invisible mark is one character, which does not equal a quote.
    for scalar in host(name).unicodeScalars {
      if scalar == "\"" { result += "\\" }
      result.unicodeScalars.append(scalar)
    }
    return result + "\""
  }

  /// Whether all of a text is visible: nothing in it ends a line or controls a terminal.
  package static func isVisible(_ text: String) -> Bool {
    // Bytes are quicker to test than scalars, and a member list has megabytes of them.
    let isPrintableASCII = text.utf8.allSatisfy { $0 >= UInt8(ascii: " ") && $0 <= UInt8(ascii: "~") }
    return isPrintableASCII || text.unicodeScalars.allSatisfy { isVisible($0) }
  }

  /// Cuts the words that look like a token or a key to their first four characters. People put secrets in the wrong
  /// place, and an error that quotes one would carry it into a log.
  /// - Parameter mayBeSecret: returns false for a word that is known to be something else, such as the name of a file.
  ///   A token with ``tokenPrefix`` is cut in any case.
  package static func withoutSecrets(_ text: String, mayBeSecret: (String) -> Bool = { _ in true }) -> String {
    var bytes = Array(text.utf8)
    redactPrefixedTokens(in: &bytes)
    let words = bytes.split { !$0.isTokenCharacter }
    // Replace from the end, so that the earlier indices stay valid.
    for word in words.reversed() {
      guard (minimumSecretLength...maximumSecretLength).contains(word.count) else { continue }
      for part in secretParts(of: word).reversed() {
        guard mayBeSecret(String(decoding: part, as: UTF8.self)) else { continue }
        bytes.replaceSubrange(part.indices.dropFirst(unredactedLength), with: "…".utf8)
      }
    }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Cuts each token of `unum keygen` to its prefix.
  private static func redactPrefixedTokens(in bytes: inout [UInt8]) {
    // This runs for every log line. Searching with `ranges(of:)` would take twice as long as the rest of logging.
    for start in bytes.indices.reversed() where bytes[start...].starts(with: tokenPrefix.utf8) {
      let prefixEnd = start + tokenPrefix.utf8.count
      let token = bytes[prefixEnd...].prefix(while: \.isAlphanumeric)
      if token.count >= minimumSecretLength { bytes.replaceSubrange(token.indices, with: "…".utf8) }
    }
  }

  /// The parts of a word that look like a secret. In an absolute path, only the last component is considered.
  private static func secretParts(of word: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
    let components = word.split(separator: UInt8(ascii: "/"))
    // Base64 may begin with a slash too, so a word counts as a path only if it begins with a directory in lower case,
    // such as `/etc/`.
    let startsWithDirectory = word.first == UInt8(ascii: "/") && components.count > 1
    let isPath = startsWithDirectory && components[0].allSatisfy(\.isLowercase)
    if !isPath, looksLikeBase64(word) { return [word] }
    let candidates = isPath ? components.suffix(1) : components[...]
    var parts: [ArraySlice<UInt8>] = []
    for component in candidates where component.count >= minimumSecretLength {
      if looksLikeBase64(component) {
        parts.append(component)
      } else {
        let runs = component.split { !$0.isAlphanumeric }
        parts += runs.filter(looksLikeHexToken)
      }
    }
    return parts
  }

  /// Whether a word mixes upper and lower case as base64 does. The rarer case must make up at least a fifth of the
  /// word. If the word has digits, a tenth is enough.
  private static func looksLikeBase64(_ word: ArraySlice<UInt8>) -> Bool {
    let rarerCaseCount = min(word.count(where: \.isLowercase), word.count(where: \.isUppercase))
    if word.contains(where: \.isDigit) { return rarerCaseCount * 10 >= word.count }
    return rarerCaseCount * 5 >= word.count
  }

  /// Whether a run of letters and digits is as long as a token and of one case, as in hexadecimal, but not a number.
  private static func looksLikeHexToken(_ run: ArraySlice<UInt8>) -> Bool {
    guard run.count >= minimumSecretLength else { return false }
    let mixesCases = run.contains(where: \.isLowercase) && run.contains(where: \.isUppercase)
    // A number may have a prefix, such as `0b`.
    let isNumber = run.dropFirst(2).allSatisfy(\.isDigit)
    return !mixesCases && !isNumber
  }

  /// Escapes a text as the value of a label in Prometheus' text format, without its quotes.
  package static func label(_ text: String) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\\": result += "\\\\"
      case "\"": result += "\\\""
      case "\n": result += "\\n"
      default: result.unicodeScalars.append(scalar)
      }
    }
    return result
  }

  /// The longest prefix of the text that has at most this many bytes of UTF-8 and ends between two scalars.
  package static func prefix(_ text: String, bytes limit: Int) -> String {
    guard text.utf8.count > limit else { return text }
    var result = ""
    var size = 0
    for scalar in text.unicodeScalars {
      size += UTF8.width(scalar)
      guard size <= limit else { break }
      result.unicodeScalars.append(scalar)
    }
    return result
  }

  /// Whether a scalar is visible and changes nothing around it. Format characters fail the test, because they can
  /// reverse the direction of text. So do unassigned code points, which may become format characters.
  private static func isVisible(_ scalar: Unicode.Scalar) -> Bool {
    // Looking up ASCII in the Unicode tables would take 5% of an idle node's time.
    if scalar.isASCII { return (" "..."~").contains(scalar) }
    return switch scalar.properties.generalCategory {
    case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator: false
    default: !scalar.properties.isDefaultIgnorableCodePoint
    }
  }

  /// Whether a scalar needs no quotes: letters, digits, and address punctuation.
  private static func needsNoQuotes(_ scalar: Unicode.Scalar) -> Bool {
    // The ignorable letters are Hangul fillers, which look like spaces.
    if scalar.properties.isAlphabetic { return !scalar.properties.isDefaultIgnorableCodePoint }
    return ("0"..."9").contains(scalar) || ".-_:/@+[]".unicodeScalars.contains(scalar)
  }
}

extension UInt8 {
  fileprivate var isDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }
  fileprivate var isLowercase: Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self) }
  fileprivate var isUppercase: Bool { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(self) }
  fileprivate var isAlphanumeric: Bool { isDigit || isLowercase || isUppercase }
  fileprivate var isTokenCharacter: Bool { isAlphanumeric || "+/-_~.".utf8.contains(self) }
}
