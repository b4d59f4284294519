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
