// Percent-encoding (RFC 3986, section 2.1), for nodes and for clients.
//
// Most texts need none and skip `URLComponents`, which takes about as long as a node needs to serve a whole request.

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

extension String {
  /// The text encoded as a query value, so that all servers decode it in the same way.
  package var queryEncoded: String {
    if utf8.allSatisfy(Self.isSafeInQuery) { return self }
    var url = URLComponents()
    url.queryItems = [URLQueryItem(name: "", value: self)]
    // The query is "=value", because its one item has no name.
    let encoded = String(url.percentEncodedQuery?.dropFirst() ?? "")
    // Servers take a plus for a space, and Go's server refuses a semicolon.
    return encoded.replacing("+", with: "%2B").replacing(";", with: "%3B")
  }

  /// The decoded text. One with a broken escape, or with bytes that are not UTF-8, stays as it is.
  package var percentDecoded: String {
    guard utf8.contains(UInt8(ascii: "%")) else { return self }
    // Unlike a query, a fragment has no separators. Clients send some characters raw that no URL may have, such as `[`.
    // So we first have those encoded, and keep the escapes that are there.
    var url = URLComponents()
    url.fragment = self
    let encoded = url.percentEncodedFragment?.replacing("%25", with: "%") ?? self
    return URLComponents(string: "#" + encoded, encodingInvalidCharacters: false)?.fragment ?? self
  }

  private static func isSafeInQuery(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "a"..."z", "A"..."Z", "0"..."9", ".", "-": true
    default: false
    }
  }
}
