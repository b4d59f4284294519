// Keys as text (RFC 4648, section 4). Rejected: Foundation, which has this, and would make the program several times as
// large.

/// Base64 with padding.
package enum Base64 {
  private static let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
  private static let padding = UInt8(ascii: "=")

  package static func text(_ bytes: some Collection<UInt8>) -> String {
    var text: [UInt8] = []
    var rest = bytes[...]
    while !rest.isEmpty {
      let group = Array(rest.prefix(3))
      rest = rest.dropFirst(3)
      let bits = (0..<3).reduce(0) { $0 << 8 | Int($1 < group.count ? group[$1] : 0) }
      for place in 0..<4 {
        text.append(place <= group.count ? digits[bits >> (18 - 6 * place) & 63] : padding)
      }
    }
    return String(decoding: text, as: UTF8.self)
  }

  /// Decodes a text; nil for anything that `text` would not have written. So each key has exactly one text, and a text
  /// that lost its last character is rejected.
  package static func bytes(_ text: some Collection<UInt8>) -> [UInt8]? {
    guard text.count.isMultiple(of: 4) else { return nil }
    var bytes: [UInt8] = []
    var bits = 0
    for (index, character) in text.enumerated() {
      // The last comparison finds padding in the wrong places.
      guard let digit = digits.firstIndex(of: character) ?? (character == padding ? 0 : nil) else { return nil }
      bits = bits << 6 | digit
      if index % 4 == 3 {
        bytes += [16, 8, 0].map { UInt8(truncatingIfNeeded: bits >> $0) }
        bits = 0
      }
    }
    bytes.removeLast(text.suffix(2).count { $0 == padding })
    return Base64.text(bytes).utf8.elementsEqual(text) ? bytes : nil
  }
}
