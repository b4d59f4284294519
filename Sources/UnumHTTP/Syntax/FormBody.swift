// Finds the names of a form's fields. No route reads a form, so the values are not needed.
//
// The media type alone cannot tell a form from other bodies: `curl -d` labels JSON as a form, and `fetch` labels a form
// as plain text.

import NIOCore

enum FormBody {
  /// The names of the fields of a URL-encoded or multipart form; none for any other body.
  static func fieldNames(in body: ByteBufferView, fields: RequestFields) -> [String] {
    guard !body.isEmpty, !looksLikeJSON(body) else { return [] }
    let type = fields["content-type"] ?? ""
    // A body from a file may begin with a byte order mark.
    let lines = String(decoding: body, as: UTF8.self).trimmingPrefix("\u{FEFF}").split(whereSeparator: \.isNewline)
    if type.matches("multipart/", asPrefix: true) { return lines.compactMap(partName) }
    let text = lines.joined(separator: "&")
    if type.matches("application/x-www-form-urlencoded", asPrefix: true) { return names(inQuery: text) }
    // Any other type may be a form or prose. A form has no literal spaces, so we look only at the first word. Later
    // words of prose may quote a link, whose query is not meant for this node.
    let firstWord = String(text.prefix { $0 != " " })
    let isSingleWord = firstWord == text
    let looksLikeForm = isSingleWord || firstWord.contains("=")
    guard looksLikeForm else { return [] }
    return names(inQuery: firstWord)
  }

  private static func names(inQuery query: String) -> [String] {
    RequestTarget("?" + query).parameters.map(\.name)
  }

  /// Whether the body begins and ends like JSON. The end matters too, because `curl -d '{}' -d for=30m` sends JSON with
  /// a form's field after it.
  private static func looksLikeJSON(_ body: ByteBufferView) -> Bool {
    let isVisible = { (byte: UInt8) in byte > UInt8(ascii: " ") && byte <= UInt8(ascii: "~") }
    guard let first = body.first(where: isVisible), let last = body.last(where: isVisible) else { return false }
    let delimiterPairs = ["{}", "[]", "\"\""]
    return delimiterPairs.contains { $0.utf8.elementsEqual([first, last]) }
  }

  /// The name in a line such as `Content-Disposition: form-data; name="for"` (RFC 7578, section 4.2).
  private static func partName(in line: Substring) -> String? {
    guard String(line).matches("content-disposition:", asPrefix: true) else { return nil }
    for part in line.split(separator: ";") {
      let parameter = String(part).filter { !$0.isWhitespace && $0 != "\"" }
      if parameter.matches("name=", asPrefix: true) { return String(parameter.dropFirst("name=".count)) }
    }
    return nil
  }
}
