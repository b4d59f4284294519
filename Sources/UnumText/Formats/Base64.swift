#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// Base64 with padding (RFC 4648, section 4), for keys and signatures. Decoding is stricter than Foundation's.
package enum Base64 {
  /// Encodes bytes.
  package static func text(_ bytes: some Collection<UInt8>) -> String { Data(bytes).base64EncodedString() }

  /// Decodes a text; nil for anything that `Base64.text(_:)` would not have written. So each key has exactly one text,
  /// and a text that lost its last character is rejected.
  package static func bytes(_ text: some Collection<UInt8>) -> [UInt8]? {
    guard let data = Data(base64Encoded: Data(text)) else { return nil }
    let isCanonical = Base64.text(data).utf8.elementsEqual(text)
    guard isCanonical else { return nil }
    return Array(data)
  }
}
