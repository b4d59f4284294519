#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

extension String {
  /// The text percent-encoded as a query value (RFC 3986, section 2.1), so that all servers decode it in the same way.
  package var queryEncoded: String {
    var url = URLComponents()
    url.queryItems = [URLQueryItem(name: "", value: self)]
    // The query is "=value", because its one item has no name.
    let encoded = String(url.percentEncodedQuery?.dropFirst() ?? "")
    // Servers take a plus for a space, and Go's server refuses a semicolon.
    return encoded.replacing("+", with: "%2B").replacing(";", with: "%3B")
  }
}
