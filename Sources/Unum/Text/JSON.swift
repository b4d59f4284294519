// The one way in which Unum writes JSON. FoundationEssentials does the work.

import UnumCore

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// JSON (RFC 8259).
package enum JSON {
  /// One line, with sorted keys in snake_case, so that the same answer is always the same bytes.
  package static func text(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.keyEncodingStrategy = .convertToSnakeCase
    // Only a number that is not finite cannot be encoded, and we have none.
    return String(decoding: (try? encoder.encode(value)) ?? Data("null".utf8), as: UTF8.self)
  }
}

extension Duration {
  /// As JSON has times.
  package var milliseconds: Double { Double(microseconds) / 1000 }
}
