// Untrusted text, made safe to show.
//
// A member's name, a notifier and a request's target are untrusted bytes from the network. If we showed them as they
// are, a line break would forge a line of the log, an escape sequence would repaint the terminal, and a quote would end
// a label. Each place that shows such text escapes it for its destination. Nothing is rejected for its spelling, so
// that people can trace what they see.

/// Ways to show untrusted text.
public enum UntrustedText {
  /// The most bytes of an untrusted text that a message quotes. The message only has to identify the mistake, so it
  /// need not quote everything.
  public static let shown = 64

  /// The most bytes of a host name (RFC 1035, section 2.3.4), which is shown whole.
  private static let hostName = 253

  /// The length of the shortest token: 128 bits in base64.
  private static let shortestSecret = 22
  /// The longest token, with a path in front of it.
  private static let longestSecret = 512

  /// Escapes a text for a plain line. Letters of any script stay, everything invisible becomes `\u{…}`, and a text of
  /// more than `limit` bytes ends in `…`.
  public static func visible(_ text: String, limit: Int = shown) -> String {
    let cut = prefix(text, bytes: limit)
    var result = ""
    for scalar in cut.unicodeScalars {
      if scalar == "\\" {
        result += "\\\\"
      } else if isVisible(scalar) {
        result.unicodeScalars.append(scalar)
      } else {
        result += "\\u{\(String(scalar.value, radix: 16, uppercase: true))}"
      }
    }
    return cut.utf8.count < text.utf8.count ? result + "…" : result
  }

  /// Like `visible`, for what may be as long as a host name: a seed, a member's name, a resolver's error.
  public static func host(_ text: String) -> String { visible(text, limit: hostName) }

  /// A name among other words. A plain one stays as it is; others are quoted, so that no name reads like two entries of
  /// a list.
  public static func name(_ name: String) -> String {
    let isPlain = !name.isEmpty && name.unicodeScalars.allSatisfy { isWord($0) }
    return isPlain ? host(name) : quoted(name)
  }

  /// Names, with commas between them.
  public static func list(_ names: [String]) -> String { names.map(name).joined(separator: ", ") }

  /// A name in quotes, with any quotes inside it escaped.
  public static func quoted(_ name: String) -> String {
    var result = "\""
    // Iterate over scalars: a quote followed by an invisible mark is one character, which does not equal a quote.
    for scalar in host(name).unicodeScalars {
      if scalar == "\"" { result += "\\" }
      result.unicodeScalars.append(scalar)
    }
    return result + "\""
  }

  /// Whether all of a text is visible: nothing in it ends a line or controls a terminal.
  public static func isVisible(_ text: String) -> Bool { text.unicodeScalars.allSatisfy { isVisible($0) } }

  /// The text, with all that looks like a token or a key cut to its first four characters. People put secrets in the
  /// wrong place, and an error that quotes one would carry it into a log.
  public static func withoutSecrets(_ text: String) -> String {
    var bytes = Array(text.utf8)
    let words = bytes.split { !$0.isAlphanumeric && !"+/-_~".utf8.contains($0) }
    for word in words.reversed() where (shortestSecret...longestSecret).contains(word.count) {
      let parts = looksRandom(word) ? [word] : word.split(separator: UInt8(ascii: "/")).filter(looksLikeOneWord)
      for part in parts.reversed() { bytes.replaceSubrange(part.startIndex + 4..<part.endIndex, with: "…".utf8) }
    }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Whether a word mixes cases as base64 does, and is not an absolute path.
  private static func looksRandom(_ word: ArraySlice<UInt8>) -> Bool {
    let folder = word.dropFirst().prefix { $0.isLowercase }
    if word.first == UInt8(ascii: "/"), word.dropFirst(folder.count + 1).first == UInt8(ascii: "/"), folder.count > 1 {
      return word.split(separator: UInt8(ascii: "/")).last.map { $0.count >= shortestSecret && looksRandom($0) }
        ?? false
    }
    let rarer = min(word.count(where: \.isLowercase), word.count(where: \.isUppercase))
    return rarer * (word.contains(where: \.isDigit) ? 10 : 5) >= word.count
  }

  /// Whether a word is a UUID, or is long and of one case without any separator, as in hexadecimal. Numbers are not.
  private static func looksLikeOneWord(_ word: ArraySlice<UInt8>) -> Bool {
    let isUUID = word.count == 36 && word.split(separator: UInt8(ascii: "-")).map(\.count) == [8, 4, 4, 4, 12]
    let isOneCase = !word.contains(where: \.isLowercase) || !word.contains(where: \.isUppercase)
    let isNumber = word.dropFirst(2).allSatisfy(\.isDigit)
    return isUUID || word.count >= shortestSecret && word.allSatisfy(\.isAlphanumeric) && isOneCase && !isNumber
  }

  /// The text as the value of a label in Prometheus' text format, without its quotes.
  public static func label(_ text: String) -> String {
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
  public static func prefix(_ text: String, bytes limit: Int) -> String {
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

  /// Whether a scalar is visible and changes nothing around it. Format characters can reverse text, and unassigned ones
  /// may do so tomorrow. Unicode tables are slow, and nearly all that we show is ASCII: without the first line, an idle
  /// node would spend a twentieth of its time here, on its own log.
  private static func isVisible(_ scalar: Unicode.Scalar) -> Bool {
    if scalar.isASCII { return (" "..."~").contains(scalar) }
    return switch scalar.properties.generalCategory {
    case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator: false
    default: !scalar.properties.isDefaultIgnorableCodePoint
    }
  }

  /// Characters that need no quotes: letters, digits, and those of host names and addresses. Some Hangul letters look
  /// like spaces.
  private static func isWord(_ scalar: Unicode.Scalar) -> Bool {
    (scalar.properties.isAlphabetic && !scalar.properties.isDefaultIgnorableCodePoint)
      || ("0"..."9").contains(scalar) || ".-_:/@+[]".unicodeScalars.contains(scalar)
  }
}

extension UInt8 {
  fileprivate var isDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }
  fileprivate var isLowercase: Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self) }
  fileprivate var isUppercase: Bool { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(self) }
  fileprivate var isAlphanumeric: Bool { isDigit || isLowercase || isUppercase }
}
