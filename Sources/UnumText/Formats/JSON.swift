#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// Encodes and decodes all of Unum's JSON (RFC 8259).
package enum JSON {
  /// Encodes a value as one line, with sorted keys in snake_case, so that the same value always gives the same bytes.
  /// Invisible characters are escaped even where JSON allows them, because they could control a terminal.
  /// - Parameter keepsNames: whether to leave the keys as they are: for other people's protocols, or to save time.
  package static func text(_ value: some Encodable, keepsNames: Bool = false) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    if !keepsNames { encoder.keyEncodingStrategy = .convertToSnakeCase }
    // Encoding fails only for infinity and NaN, which we never have.
    guard let data = try? encoder.encode(value) else { return "null" }
    return UntrustedText.escapingInvisible(in: String(decoding: data, as: UTF8.self), with: escape)
  }

  private static func escape(_ scalar: Unicode.Scalar) -> String {
    scalar.utf16.map { unit in "\\u" + ("000" + String(unit, radix: 16)).suffix(4) }.joined()
  }

  /// Decodes a value, whose type must spell its keys as the text does; nil if the text is not JSON of this shape.
  package static func value<Value: Decodable>(_ type: Value.Type, from text: String) -> Value? {
    try? JSONDecoder().decode(type, from: Data(text.utf8))
  }
}
