// JSON, Base64, times and percent-encoding, in the forms that Unum reads and writes. FoundationEssentials does the work.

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

/// Base64 with padding (RFC 4648, section 4).
package enum Base64 {
  package static func text(_ bytes: some Collection<UInt8>) -> String { Data(bytes).base64EncodedString() }

  /// Decodes a text; nil for anything that `text` would not have written. So each key has exactly one text, and a text
  /// that lost its last character is rejected.
  package static func bytes(_ text: some Collection<UInt8>) -> [UInt8]? {
    guard let data = Data(base64Encoded: Data(text)), Base64.text(data).utf8.elementsEqual(text) else { return nil }
    return Array(data)
  }
}

/// Times in UTC, from microseconds since 1970.
package enum Timestamp {
  /// RFC 3339 with milliseconds, which sorts as text and means the same on every machine: `2026-11-21T04:37:52.123Z`.
  package static func text(microseconds: UInt64) -> String {
    // A little into the millisecond, because a double may fall just short of its beginning.
    let date = Date(timeIntervalSince1970: (Double(microseconds / 1000) + 0.25) / 1000)
    return Date.ISO8601FormatStyle(includingFractionalSeconds: true, timeZone: .gmt).format(date)
  }

  /// As HTTP writes it (RFC 9110, section 5.6.7): `Sat, 21 Nov 2026 04:37:52 GMT`.
  package static func http(microseconds: UInt64) -> String {
    // FoundationEssentials has no such format, but the numbers are in the other one.
    let iso = Array(text(microseconds: microseconds))
    let (year, month, day, time) = (
      String(iso[0..<4]), Int(String(iso[5..<7])) ?? 1, String(iso[8..<10]), String(iso[11..<19])
    )
    let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
    // 1970-01-01 was a Thursday.
    let weekday = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"][Int(microseconds / 86_400_000_000 % 7)]
    return "\(weekday), \(day) \(months[month - 1]) \(year) \(time) GMT"
  }
}

extension String {
  /// The text as the value of a parameter in a URL (RFC 3986, section 2.1).
  package var queryEncoded: String {
    var url = URLComponents()
    url.queryItems = [URLQueryItem(name: "", value: self)]
    // Servers take a plus for a space, and Go's refuses a semicolon.
    return String(url.percentEncodedQuery?.dropFirst() ?? "").replacing("+", with: "%2B").replacing(";", with: "%3B")
  }
}
