// The one way in which Unum writes and reads JSON. FoundationEssentials does the work.

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// JSON (RFC 8259).
public enum JSON {
  /// One line, with sorted keys in snake_case, so that the same answer is always the same bytes.
  /// - Parameter keepsNames: whether to leave the keys as they are, for other people's protocols.
  public static func text(_ value: some Encodable, keepsNames: Bool = false) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.keyEncodingStrategy = keepsNames ? .useDefaultKeys : .convertToSnakeCase
    // Only a number that is not finite cannot be encoded, and we have none.
    return String(decoding: (try? encoder.encode(value)) ?? Data("null".utf8), as: UTF8.self)
  }

  /// Reads keys in snake_case or as they are; nil if the text is not JSON of this shape.
  public static func value<Value: Decodable>(_ type: Value.Type, from text: String, keepsNames: Bool = false) -> Value?
  {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = keepsNames ? .useDefaultKeys : .convertFromSnakeCase
    return try? decoder.decode(type, from: Data(text.utf8))
  }
}
