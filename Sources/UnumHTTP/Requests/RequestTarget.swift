// The path and the query of a request (RFC 9112, section 3.2).

import HummingbirdCore

/// A parsed request target.
struct RequestTarget: Sendable {
  /// The segments of the path as they were sent, without empty ones.
  private(set) var segments: [String] = []
  /// The parameters of the query, decoded.
  private(set) var parameters: [(name: String, value: String)] = []

  init(_ text: String) {
    let bytes = Array(text.utf8)
    let pathEnd = bytes.firstIndex(of: UInt8(ascii: "?")) ?? bytes.endIndex
    segments.reserveCapacity(2)
    bytes[..<pathEnd].forEachPart(between: "/") { segments.append(String(decoding: $0, as: UTF8.self)) }
    guard pathEnd < bytes.endIndex else { return }
    bytes[(pathEnd + 1)...].forEachPart(between: "&") { parameter in
      let name = parameter.prefix { $0 != UInt8(ascii: "=") }
      // Scripts add names that begin with `_` to get around caches.
      guard name.first != UInt8(ascii: "_"), !name.isEmpty || parameter.count > 1 else { return }
      parameters.append((Self.decoded(form: name), Self.decoded(form: parameter.dropFirst(name.count + 1))))
    }
  }

  /// Forms, and most clients' libraries, write a space as a plus.
  private static func decoded(form bytes: ArraySlice<UInt8>) -> String {
    let text = String(decoding: bytes, as: UTF8.self)
    return decoded(bytes.contains(UInt8(ascii: "+")) ? text.replacing("+", with: " ") : text)
  }

  /// Undoes percent-encoding, which Hummingbird offers only for the values of parameters.
  static func decoded(_ text: String) -> String {
    guard text.utf8.contains(UInt8(ascii: "%")), !text.contains("&") else { return text }
    return URI("/?_=" + text).queryParameters["_"].map(String.init) ?? text
  }
}

extension ArraySlice<UInt8> {
  /// As `split`, without the array that it would allocate.
  fileprivate func forEachPart(between separator: Unicode.Scalar, _ take: (Self) -> Void) {
    var start = startIndex
    while start < endIndex {
      let end = self[start...].firstIndex(of: UInt8(ascii: separator)) ?? endIndex
      if start < end { take(self[start..<end]) }
      start = end + 1
    }
  }
}
